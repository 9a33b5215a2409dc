package bench

import (
	"context"
	"fmt"
	"net/http/httptest"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// setup is one running contender with its database and its topics.
type setup struct {
	cfg *Shop
	db  *Database
	env *environment
	// kafka contains the options for the contender's clients, with the hook of the meter.
	kafka  []kgo.Opt
	meter  meter
	target target
	// fail ends the measurement.
	fail     context.CancelCauseFunc
	cleanups []func()
}

// start runs a contender, and returns when it has executed a command. The caller must call close even after an error.
func (s *setup) start(ctx context.Context, name string) (err error) {
	if s.db, err = s.cfg.Open(ctx); err != nil {
		return err
	}
	s.onClose(s.db.Close)

	if s.env, err = s.cfg.newEmptyEnvironment(s.cfg.Kafka, Name("-")); err != nil {
		return err
	}
	s.onClose(s.env.close)

	if s.meter.conn, err = connect(ctx, s.db.URL); err != nil {
		return err
	}
	s.onClose(func() { _ = s.meter.conn.Close(ctx) })

	s.meter.env = s.env
	s.kafka = append(slices.Clip(s.cfg.Kafka), kgo.WithHooks(&s.meter.usage))
	handler, err := contenders[name](ctx, s)
	if err != nil {
		return err
	}

	s.db.Store.Pool().Reset() // The connections that created the tables must not count as the contender's.
	server := httptest.NewServer(handler)
	s.onClose(server.Close)
	s.target.url = server.URL
	return s.target.place(ctx, s.target.sent.Add(1), busyOrder)
}

func (s *setup) onClose(cleanup func()) { s.cleanups = append(s.cleanups, cleanup) }

func (s *setup) close() {
	for _, cleanup := range slices.Backward(s.cleanups) {
		cleanup()
	}
}

// createTopics creates topics with the partitions and replicas that cqrsflow would have.
func (s *setup) createTopics(ctx context.Context, topics ...string) error {
	return s.env.createTopics(ctx, s.cfg.peerPartitions, s.cfg.Replication, topics...)
}

// runInBackground runs a task until close is called. If the task ends earlier, the measurement fails.
func (s *setup) runInBackground(ctx context.Context, name string, task func(context.Context) error) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		err := task(ctx)
		if ctx.Err() == nil {
			s.fail(fmt.Errorf("%s: %w", name, err))
		}
	})
	s.onClose(func() {
		cancel()
		running.Wait()
	})
}
