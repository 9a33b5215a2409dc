package consumerlag

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestMeasureAndWait(t *testing.T) {
	c, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "events"))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	client := func(opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.ListenAddrs()...), kgo.DisableClientMetrics())...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(cl.Close)
		return cl
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	plain := client(kgo.DefaultProduceTopic("events"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	for range 10 {
		if err := plain.ProduceSync(ctx, kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	consumer := client(kgo.ConsumerGroup("p.orders.v1"), kgo.ConsumeTopics("events"), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var read []*kgo.Record
	for len(read) < 10 {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}

		read = append(read, fetches.Records()...)
	}

	groups := []string{"p.orders.v1", "p.nobody.v1"}
	now := func(context.Context) ([]string, error) { return groups, nil }
	checkLag := func(want lag) {
		t.Helper()
		if got, err := measure(ctx, plain, groups); err != nil || got != want {
			t.Errorf("%+v, %v, want %+v", got, err, want)
		}
	}
	if err := consumer.CommitRecords(ctx, read[0]); err != nil {
		t.Fatal(err)
	}

	checkLag(lag{done: 1, total: 10, remaining: 9})

	short, stop := context.WithTimeout(ctx, 2*pollInterval)
	defer stop()
	if err := Wait(short, plain, now, nil, nil); err == nil {
		t.Error("Wait returned although the group lags behind")
	}

	if err := consumer.CommitRecords(ctx, read...); err != nil {
		t.Fatal(err)
	}

	checkLag(lag{done: 10, total: 10})
	var done, total int64
	polls := 0
	busy := func() bool { polls++; return polls < 3 }
	if err := Wait(ctx, plain, now, busy, func(d, n int64) {
		done, total = d, n
	}); err != nil || done != 10 || total != 10 || polls < 3+quietPolls-1 {
		t.Errorf("got %d of %d, %v after %d polls, want 10 of 10 after the quiet polls", done, total, err, polls)
	}

	// Two transactions at the same time leave two markers at the end, which no group reads.
	var writers []*kgo.Client
	for _, id := range []string{"a", "b"} {
		w := client(kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err := w.BeginTransaction(); err != nil {
			t.Fatal(err)
		}

		if err := w.ProduceSync(ctx, &kgo.Record{Topic: "events", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}

		writers = append(writers, w)
	}

	for _, w := range writers {
		if err := w.EndTransaction(ctx, kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}

	checkLag(lag{done: 10, total: 14, remaining: 4})
	for left := 2; left > 0; {
		fetches := consumer.PollFetches(ctx)
		if err := errors.Join(fetches.Err(), consumer.CommitRecords(ctx, fetches.Records()...)); err != nil {
			t.Fatal(err)
		}

		left -= fetches.NumRecords()
	}

	checkLag(lag{done: 12, total: 14})
}

func TestUnavailable(t *testing.T) {
	cl, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if _, err := measure(ctx, cl, []string{"a"}); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("got error %v, want ErrUnavailable", err)
	}
}
