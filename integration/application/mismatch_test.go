//go:build integration || full

package application_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/testkit/ports"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
)

func TestANewPermissionIsUnavailableUntilTheProcessorHasIt(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	port, err := ports.Reserve()
	require.NoError(t, err)
	broker := fmt.Sprintf("127.0.0.1:%d", port)
	keys := secret.GenerateText("test")
	// start runs a process, and returns the function that sends a clerk's command from it.
	start := func(role string, parts ...cqrsflow.Part) (send func() (event.Outcome, error), stop func()) {
		config := cqrsflow.Config{
			ProcessRoles:  []string{role},
			PrincipalKeys: keys,
			Logger:        slog.New(slog.DiscardHandler),
			DataDir:       t.TempDir(),
			OpsAddr:       free,
			Partitions:    1,
			Replication:   1,
		}
		if role == "command" {
			config.Kafka = []kgo.Opt{kgo.SeedBrokers(broker)}
		}

		app, err := cqrsflow.New(config, append(parts, cqrsflow.Aggregate(timer))...)
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(context.Background()) // so that Kafka stops last
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			assert.NoError(t, app.Run(ctx))
		}()
		stop = func() {
			cancel()
			<-ended
		}
		t.Cleanup(stop)
		require.NoError(t, app.Ready(ctx))

		timers, err := cqrsflow.Client(app, timer)
		require.NoError(t, err)
		clerk := principal.Principal{Kind: principal.User, ID: "ada", Roles: []string{"clerk"}}
		asClerk := principal.NewContext(ctx, clerk)
		return func() (event.Outcome, error) {
			result, err := timers.Do(asClerk, "t-1", &orderv1.ShipOrder{}, producer.WithID("ship-1"))
			return result.Outcome, err
		}, stop
	}
	permission := cqrsflow.Policies(
		`@id("clerks") permit (principal in Role::"clerk", action in Action::"timer.commands", resource);`)

	sendFromNew, _ := start("react", permission, embedded.Config{Kafka: broker}.Part())
	sendFromOld, stopOld := start("command")
	_, err = sendFromOld()
	require.ErrorAs(t, err, new(*event.Rejection), "with the same policies, a denial is final")

	_, err = sendFromNew()
	require.ErrorIs(t, err, event.ErrUnavailable)
	require.ErrorContains(t, err, "policies_differ")

	stopOld()
	start("command", permission)
	outcome, err := sendFromNew()
	require.NoError(t, err)
	require.EqualValues(t, 1, outcome.Version)
}
