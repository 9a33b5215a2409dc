package engine

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// Config configures an Engine. All fields except FromEnd and RetryOn are required for Run.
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
	// Handle returns the command for a record, which it may modify. Its errors can wrap ErrSkip and ErrLater.
	Handle func(context.Context, *kgo.Record) (Command, error)
	// Commands signs and publishes commands.
	Commands Publisher

	Store *store.Store
	// Client is for administrative requests. Kafka contains the options for the client that fetches.
	Client *kgo.Client
	Kafka  []kgo.Opt
	// Group is the consumer group in which the offsets are published for external monitoring.
	Group string
	// Owner names this process. LeaseDuration is how long the others wait if it dies.
	Owner         string
	LeaseDuration time.Duration
	// Now is the application's clock, which determines when retries are due.
	Now     func() time.Time
	Metrics *Metrics
	Log     *slog.Logger
}

// Command is the command for a record.
type Command struct {
	// Command has no ID, because the engine derives it.
	event.Command
	// Body is encoded in protobuf.
	Body []byte
	// RecordID is the record's own ID, or empty.
	RecordID string
}

// Publisher publishes commands, like producer.Publisher.
type Publisher interface {
	Enqueue(
		ctx context.Context,
		command event.Command,
		aggregate, contentType string,
		body []byte,
		done func(event.Outcome, error),
	) error
}

// The errors with which a handler says what to do with its record.
var (
	ErrSkip  = errors.New("the record is skipped")
	ErrLater = errors.New("too early")
)

// Engine processes one inbound topic. Its methods are safe for concurrent use. All but Run also work in a process that
// does not have the lease.
type Engine struct {
	cfg      Config
	problems *problems
	// log lacks the name of the inbound, unlike cfg.Log.
	log *slog.Logger
}

// New returns an Engine. It does not connect to anything.
func New(cfg Config) *Engine {
	log := cfg.Log
	cfg.Log = log.With("inbound", cfg.Name)
	return &Engine{cfg: cfg, log: log, problems: newProblems(cfg.Log, cfg.Metrics.stalled.WithLabelValues(cfg.Name))}
}

// Removed returns an Engine for each inbound that has stored state, but is not declared any more. These Engines only
// serve operators: they have no topic, and must not be run or resumed.
func (e *Engine) Removed(ctx context.Context) ([]*Engine, error) {
	removed, err := e.cfg.Store.Removed(ctx, e.cfg.Declared)
	engines := make([]*Engine, len(removed))
	for i, r := range removed {
		cfg := Config{Name: r.Name, Store: e.cfg.Store.Of(r.Name), Log: e.log.With("inbound", r.Name)}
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
	return e.cfg.Store.Acquire(ctx, e.cfg.Owner, e.cfg.LeaseDuration)
}
