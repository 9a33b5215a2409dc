package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/calendar"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/clock"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// Job is a schedule whose specification has been checked.
type Job struct {
	Name string
	// Cron is the expression from which Calendar was parsed.
	Cron     string
	Calendar calendar.Calendar
	// AwaitInput returns when Run may begin. If it returns an error, the attempt fails. It must limit its own wait,
	// because Timeout applies only to Run.
	AwaitInput func(context.Context) error
	Timeout    time.Duration
	Run        RunFunc
}

// RunFunc does the work of the occurrence at the given time.
type RunFunc func(ctx context.Context, at time.Time) error

// Config configures a Scheduler. All fields are required.
type Config struct {
	Jobs    []Job
	Pool    *pgxpool.Pool
	Names   pgschema.Names
	Journal Journal
	// Owner names this process in leases.
	Owner string
	// Clock is the application's clock.
	Clock  clock.Clock
	Logger *slog.Logger
}

// timing contains the intervals of the protocol. Tests shorten them.
type timing struct {
	// poll is the time between two reads of a row.
	poll time.Duration
	// statement limits each update of a row.
	statement time.Duration
	// lease is how long a lease lasts after each renewal, and renew is the time between two renewals.
	lease, renew time.Duration
	// margin is how long before the end of its lease a run is canceled. The function needs that time to return.
	margin time.Duration
	// stopGrace is how long a run may continue when the process stops. It is half of the time that the process waits.
	stopGrace time.Duration
	// The pause before a failed occurrence is run again doubles from minRetry to maxRetry.
	minRetry, maxRetry time.Duration
}

// retryPause returns the pause after a number of failed attempts.
func (t timing) retryPause(attempts int) time.Duration {
	return backoff.Pause(t.minRetry, t.maxRetry, attempts-1)
}

var defaultTiming = timing{
	poll:      time.Second,
	statement: 5 * time.Second,
	lease:     30 * time.Second,
	renew:     3 * time.Second,
	margin:    10 * time.Second,
	stopGrace: 5 * time.Second,
	minRetry:  5 * time.Second,
	maxRetry:  10 * time.Minute,
}

// Scheduler runs the schedules of one process, and serves the requests of operators. It is safe for concurrent use.
type Scheduler struct {
	cfg     Config
	timing  timing
	store   store
	metrics *metrics
}

// New returns a Scheduler. It creates the missing rows, so new schedules start now. [Migrate] must have been called.
func New(ctx context.Context, cfg Config) (*Scheduler, error) {
	s := &Scheduler{
		cfg:    cfg,
		timing: defaultTiming,
		store: store{
			pool:    cfg.Pool,
			table:   Table(cfg.Names),
			clock:   cfg.Clock,
			journal: cfg.Journal,
			log:     cfg.Logger,
		},
		metrics: newMetrics(),
	}
	for _, job := range cfg.Jobs {
		// If the clocks differ, Run creates the row later.
		if _, err := s.store.load(ctx, job.Name); err != nil && !errors.Is(err, errClocksDiffer) {
			return nil, err
		}
	}

	return s, nil
}
