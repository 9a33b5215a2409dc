package process

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
)

// While a named system decides the commands of a prefix, other systems fail to start with that prefix.
func TestCheckPrefix(t *testing.T) {
	const topic = "cqrsflow.order.commands"
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	named := func(system string) *config.Settings {
		return &config.Settings{General: config.General{Prefix: "cqrsflow", System: system}}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	joined := make(chan struct{})
	member, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ConsumerGroup("cqrsflow.processor"),
		kgo.ConsumeTopics(topic),
		kgo.ClientID(deadmembers.New("shop.prod", "pod-0", "127.0.0.1:9080").ClientID()),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { close(joined) }))
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	select {
	case <-joined:
	case <-ctx.Done():
		t.Fatal("there is no group")
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for system, rejected := range map[string]bool{"shop.prod": false, "shop.staging": true, "shop": true, "": true} {
		switch err := CheckPrefix(ctx, named(system), kadm.NewClient(client), slog.Default()); {
		case rejected != errors.Is(err, event.ErrUnavailable):
			t.Errorf("%q: got %v, want ErrUnavailable only for other systems", system, err)
		case rejected && !strings.Contains(err.Error(), "belongs to the running system shop.prod"):
			t.Errorf("got %q gets the error: %v, want the name of the running system", system, err)
		}
	}

	other := named("")
	other.General.Prefix = "elsewhere"
	if err := CheckPrefix(ctx, other, kadm.NewClient(client), slog.Default()); err != nil {
		t.Errorf("another prefix: %v", err)
	}
}
