package engine

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Config configures an Engine. Run requires all fields but FromEnd, RetryOn, MaxRepeatAge, CheckPause, IsPaused and
// MarkerTopic.
type Config struct {
	// Name identifies the inbound, and Topic is the topic that it reads.
	Name, Topic string
	// Declared contains the names of all inbounds of the program.
	Declared []string
	// FromEnd makes an inbound without progress begin at the end of the topic instead of at its start.
	FromEnd bool
	// RetryFor is how long a record may wait. RetryOn lists the codes of the rejections that make a record wait.
	RetryFor time.Duration
	RetryOn  []string
	// Timeout limits a call of Handle.
	Timeout time.Duration
	// Handle returns the command for a record, which it may modify. Package consumers describes its errors.
	Handle func(context.Context, *kgo.Record) (Command, error)
	// Commands signs and publishes commands.
	Commands Publisher
	// MaxRepeatAge limits the lost progress that is repeated without an operator.
	MaxRepeatAge time.Duration
	// CheckPause returns an error unless it has just confirmed that no operator has paused the inbound.
	CheckPause func(context.Context) error
	// IsPaused is jobqueue.Config.IsPaused.
	IsPaused func() bool

	// Store has the inbound's state. If its tables are lost, Run waits until they have been created again.
	Store *store.Store
	Queue *jobqueue.Queue
	// Client is for administrative requests. Kafka contains the options for the client that fetches.
	Client *kgo.Client
	Kafka  []kgo.Opt
	// Prefix is the system's prefix of topics and consumer groups.
	Prefix string
	// MarkerTopic is any existing topic of the system (see marker.go and seekcount.go). If it is empty, Kafka has
	// neither the marker nor the number of seeks.
	MarkerTopic string
	// Owner names this process. LeaseDuration is how long the others wait if it dies.
	Owner         string
	LeaseDuration time.Duration
	// Now is the application's clock.
	Now     func() time.Time
	Metrics *Metrics
	Log     *slog.Logger
}

// Command is the command for a record.
type Command struct {
	// Command has no ID, because the engine derives it.
	wire.Command
	// Body is encoded in protobuf.
	Body []byte
	// RecordID is the record's own ID, or empty.
	RecordID string
}

// Publisher publishes commands, like publisher.KafkaTransport.
type Publisher interface {
	Enqueue(
		ctx context.Context,
		command wire.Command,
		aggregate, contentType string,
		body []byte,
		done func(wire.Outcome, error),
	) error
}

// Engine processes one inbound topic. Its methods are safe for concurrent use. All but Run also work in a process that
// does not have the lease.
type Engine struct {
	cfg      Config
	problems *problems
	losses   *logLosses
	// measured is the last measurement of the session. It is nil while this process does not have the lease.
	measured atomic.Pointer[admin.Report]
	// log lacks the name of the inbound, unlike cfg.Log.
	log *slog.Logger
}

// New returns an Engine. It does not connect to anything.
func New(cfg Config) *Engine {
	log := cfg.Log
	cfg.Log = log.With("consumer", cfg.Name)
	return &Engine{
		cfg:      cfg,
		log:      log,
		problems: &problems{log: cfg.Log},
		losses:   &logLosses{client: cfg.Client, prefix: cfg.Prefix},
	}
}

// Removed returns an Engine for each inbound that has stored state, but is not declared any more. These Engines only
// serve operators: they have no topic, and must not be run or moved.
func (e *Engine) Removed(ctx context.Context) ([]admin.Consumer, error) {
	removed, err := e.cfg.Store.Removed(ctx, e.cfg.Declared)
	engines := make([]admin.Consumer, len(removed))
	for i, r := range removed {
		cfg := Config{
			Name: r.Name, Prefix: e.cfg.Prefix, Store: e.cfg.Store.Of(r.Name), Log: e.log.With("consumer", r.Name),
		}
		engines[i] = &Engine{cfg: cfg}
	}

	return engines, err
}

// Name returns the name of the inbound.
func (e *Engine) Name() string { return e.cfg.Name }

func (e *Engine) isRemoved() bool { return e.cfg.Topic == "" }

// Problem returns the reason why this process cannot go on with the topic, or "".
func (e *Engine) Problem() string { return e.problems.String() }

const (
	// acquireInterval is how often a process without the lease tries to acquire it.
	acquireInterval = time.Second
	// requestTimeout limits each request to PostgreSQL, and each administrative request to Kafka.
	requestTimeout = 30 * time.Second
)

// Run processes the topic whenever this process gets the lease, until ctx ends. It retries after every error, so that a
// problem with the topic stops nothing else.
func (e *Engine) Run(ctx context.Context) {
	for {
		pause := acquireInterval
		lease, err := e.acquire(ctx)
		if ctx.Err() == nil {
			e.problems.report(leasing, err)
		}

		if lease != nil {
			e.runSession(ctx, lease)
			pause = 2 * acquireInterval // Let another process try first.
		}

		if backoff.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (e *Engine) acquire(ctx context.Context) (*store.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	lease, err := e.cfg.Store.Acquire(ctx, e.cfg.Owner, e.cfg.LeaseDuration)
	if lease == nil || e.cfg.CheckPause == nil {
		return lease, err
	}

	// The pause is read with the lease. A process that was frozen during a seek thus does not run from the new
	// position, and a seek that begins later ends the lease.
	if err := e.cfg.CheckPause(ctx); err != nil {
		e.release(ctx, lease)
		return nil, err
	}

	return lease, nil
}

// release releases a lease, even if ctx has ended.
func (e *Engine) release(ctx context.Context, lease *store.Lease) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	if err := lease.Release(ctx); err != nil {
		e.cfg.Log.Info("the lease of an inbound topic was not released", "error", err)
	}
}
