package server

import (
	"context"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

type (
	// Publisher writes encoded commands to their topics, and waits for their outcomes. It neither prepares nor signs
	// them.
	Publisher = publisher.KafkaTransport
	// PublisherConfig configures a Publisher.
	PublisherConfig = publisher.Config
)

// NewPublisher returns a publisher for code that runs no roles, such as the command line. The caller must close it.
func NewPublisher(ctx context.Context, cfg PublisherConfig) (*Publisher, error) {
	return publisher.New(ctx, cfg)
}

// Observer learns about the commands that a publisher sends and the outcomes that it reads.
type Observer interface {
	// ObserveLatency receives the time from publishing a command until its outcome has arrived.
	ObserveLatency(aggregate string, took time.Duration)
	// ObserveOutcome receives the outcomes of all processes.
	ObserveOutcome(wire.Outcome)
}

// PublisherFunc returns a publisher, and starts it if necessary. After an error, it can be called again.
type PublisherFunc func(context.Context) (*Publisher, error)

// LazyPublisher returns the publisher of a process for the named logs. It is started by the first call, because it
// reads all outcomes, and many processes never send a command. It is closed when the process stops.
func LazyPublisher(env *process.Env, logs []string, observer Observer) (PublisherFunc, error) {
	measured := newPublisherMetrics()
	lazy := &lazyPublisher{ops: env.Ops}
	lazy.cfg = PublisherConfig{
		Kafka:      env.Kafka,
		EventBytes: int(env.Settings.Processor.EventBytes),
		Prefix:     env.Settings.General.Prefix,
		Aggregates: logs,
		OnWaitEnd: func(aggregate string, took time.Duration, err error) {
			measured.observeCommand(aggregate, took, err)
			if err == nil {
				observer.ObserveLatency(aggregate, took)
			}
		},
		OnOverload: func(aggregate string) { measured.shedCommands.WithLabelValues(aggregate).Inc() },
		OnOutcome:  observer.ObserveOutcome,
		Tracer:     env.Tracer,
		Logger:     env.Log,
	}
	if env.Policies != nil {
		lazy.cfg.PoliciesChecksum = env.Policies.Checksum
	}

	env.Group.Defer("publisher", lazy.close)
	return lazy.get, env.Register(measured.collectors()...)
}

// lazyPublisher starts a publisher when it is first needed. It is safe for concurrent use.
type lazyPublisher struct {
	cfg PublisherConfig
	ops *ops.Server

	mu      sync.Mutex
	started *Publisher
}

// get implements PublisherFunc. The publisher is ready when it has begun to read outcomes.
func (l *lazyPublisher) get(ctx context.Context) (*Publisher, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.started != nil {
		return l.started, nil
	}

	started, err := NewPublisher(ctx, l.cfg)
	if err != nil {
		return nil, err
	}

	l.started = started
	l.ops.Register("publisher", func() (bool, string) {
		select {
		case <-started.Ready():
			return true, ""
		default:
			return false, "outcomes are not being read yet"
		}
	})
	return started, nil
}

func (l *lazyPublisher) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.started != nil {
		l.started.Close()
	}
}
