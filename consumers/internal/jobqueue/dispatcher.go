package jobqueue

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

const (
	// pollInterval is how often a dispatcher looks for jobs that have become due, and for recorded operations.
	pollInterval = 500 * time.Millisecond
	// checkAge is how long the result of Config.Check is valid. No restore of PostgreSQL is that fast.
	checkAge = 250 * time.Millisecond
	// stepTimeout limits the requests of each step.
	stepTimeout = 30 * time.Second
)

// Config configures a Dispatcher. All fields except Check, IsPaused and OnStored are required.
type Config struct {
	Shard Shard
	Policy
	// Attempt attempts a job, and is called concurrently. It may change the job's Subject and NeedsReview. With the
	// verdict jobs.Loaded, it may also set Record and Key. If the result wraps a *usercode.HangError, the job is not
	// attempted again until that function has returned.
	Attempt func(context.Context, *jobs.Row) jobs.Result
	// Transact runs statements in one transaction. It fails with wire.ErrFenced if the shard has another owner, or
	// PostgreSQL has lost its progress. finishesJobs is true if some jobs are done.
	Transact func(ctx context.Context, statements *pgx.Batch, finishesJobs bool) error
	// Check must succeed before calls start. In a restored database, jobs are due that have been done since.
	Check func(context.Context) error
	// IsPaused reports whether the dispatcher is stopped for a pause.
	IsPaused func() bool
	// OnStored is called with a job whose attempt has been stored.
	OnStored func(jobs.Row, jobs.Verdict)
	Log      *slog.Logger
}

// Dispatcher attempts the jobs of a shard. Its memory does not depend on their number. It has one goroutine, and
// another for each call. Its methods are safe for concurrent use.
type Dispatcher struct {
	cfg   Config
	queue *Queue

	// wake signals that jobs may be due. Its capacity is 1.
	wake chan struct{}
	// ended receives the results of calls. It has room for all results that the calls in progress can send.
	ended chan callResult
	// cancel ends run, which closes stopped when the shard can be given up.
	cancel  context.CancelFunc
	stopped chan struct{}

	// stepErr is the error of the last step, or nil. outage is the last failure of a job that never dies.
	stepErr atomic.Pointer[error]
	outage  atomic.Pointer[outage]
	hasJobs atomic.Bool

	// The following fields belong to the goroutine.
	running        map[string]call // by order key
	attempts       []attempt       // the results that have not been stored
	health         jobs.KeyHealth
	hasFailingKeys bool
	// failedRetries counts since polledAt.
	failedRetries                 int
	polledAt, probedAt, checkedAt time.Time
	// searchAgainAt limits the time for searches that read the whole backlog of a busy key, and find nothing.
	searchAgainAt time.Time
}

// Dispatch applies the recorded operations, and starts a Dispatcher, which runs until Stop.
func (q *Queue) Dispatch(ctx context.Context, cfg Config) (*Dispatcher, error) {
	if err := q.Sync(ctx); err != nil {
		return nil, err
	}

	const resultsPerCall = 2
	d := &Dispatcher{
		cfg:     cfg,
		queue:   q,
		wake:    make(chan struct{}, 1),
		ended:   make(chan callResult, resultsPerCall*cfg.Concurrency),
		stopped: make(chan struct{}),
		running: map[string]call{},
		health:  jobs.KeyHealth{},
	}
	runCtx, cancel := context.WithCancel(q.lifetime)
	d.cancel = cancel
	q.dispatchers.Go(func() { d.run(runCtx) })
	return d, nil
}

// Wake makes the dispatcher look for jobs that are due.
func (d *Dispatcher) Wake() {
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// HasJobs reports whether the shard has recently had unfinished jobs.
func (d *Dispatcher) HasJobs() bool { return d.hasJobs.Load() }

// Problem returns the reason why the dispatcher cannot work, or why a job waits without a limit. Such a job never
// dies, so without a problem, no alert would report it.
func (d *Dispatcher) Problem() error {
	if err := d.stepErr.Load(); err != nil {
		return *err
	}
	if last := d.outage.Load(); last != nil && d.HasJobs() && last.lastsAt(d.queue.Now()) {
		return last.err
	}

	return nil
}

func (d *Dispatcher) run(ctx context.Context) {
	callsCtx, cancelCalls := context.WithCancel(d.queue.lifetime)
	defer cancelCalls()

	for hasWork := true; ctx.Err() == nil; hasWork = d.await(ctx) {
		err := d.step(ctx, callsCtx, hasWork)
		if errors.Is(err, errBehind) {
			err = d.catchUp(ctx)
		}
		if err == nil || ctx.Err() != nil {
			d.stepErr.Store(nil)
			continue
		}

		if d.stepErr.Swap(&err) == nil {
			d.cfg.Log.Warn("cannot attempt the jobs of a consumer; trying again", "error", err)
		}

		_ = backoff.Sleep(ctx, pollInterval) // the loop checks ctx
		d.Wake()
	}

	d.drain(cancelCalls)
}

// await waits until a call has ended or jobs have been added, and reports that. It returns false when a poll is due.
func (d *Dispatcher) await(ctx context.Context) (hasWork bool) {
	select {
	case result := <-d.ended:
		d.addResult(result)
	case <-d.wake:
	case <-time.After(pollInterval - time.Since(d.polledAt)):
		return false
	case <-ctx.Done():
	}

	for len(d.ended) > 0 {
		d.addResult(<-d.ended)
	}

	return true
}

// step stores the results so far, and starts calls for the jobs that are due.
func (d *Dispatcher) step(ctx, callsCtx context.Context, hasWork bool) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	// Results are also stored while Kafka is unavailable, which makes the poll fail.
	var due []call
	var applied string
	var err error
	if hasWork {
		if due, applied, err = d.exchange(ctx, d.demand()); err != nil {
			return err
		}
	}

	if len(due) > 0 {
		if err := d.startIfPermitted(ctx, callsCtx, due, applied); err != nil {
			return err
		}
	}

	if time.Since(d.polledAt) < pollInterval {
		return nil
	}

	return d.poll(ctx)
}

// shardStatus selects the ID of the last applied operation, and whether the shard $1 has failing keys.
const shardStatus = `SELECT (SELECT id FROM {meta}.applied_operation),
	EXISTS (SELECT FROM {meta}.failing_keys WHERE shard = $1)`

// poll wakes the dispatcher if there is something to do. It only reads, so an idle shard costs little.
func (d *Dispatcher) poll(ctx context.Context) error {
	d.polledAt = time.Now()
	d.failedRetries = 0
	d.probedAt = time.Time{}
	now := d.queue.Now()
	d.health.Expire(now)

	var applied string
	var hasJobs, hasDue bool
	var databaseTime time.Time
	shard := d.cfg.Shard
	err := d.queue.db.QueryRow(ctx, shardStatus+`, clock_timestamp(),
		EXISTS (SELECT FROM {meta}.job_counts j WHERE `+inShard+` AND `+countsUnfinished+`),
		coalesce((SELECT min(due_at) FROM {meta}.job_queue WHERE shard = $1 AND is_next AND NOT throttled) <= $3, false)`,
		shard.name, shard.consumer, now).Scan(&applied, &d.hasFailingKeys, &databaseTime, &hasJobs, &hasDue)
	if err != nil {
		return unavailable("look for jobs", err)
	}

	d.queue.setClock(databaseTime)
	d.hasJobs.Store(hasJobs)
	if hasDue || d.hasFailingKeys {
		d.Wake()
	}

	// The process that records an operation applies it. This check is for its crash, and for a failover.
	const maxAge = 2 * time.Second
	return d.checkCurrent(ctx, applied, maxAge)
}

var errBehind = errors.New("the table of jobs lacks recorded operations")

// checkCurrent returns errBehind unless the operation with the ID applied is the last one.
func (d *Dispatcher) checkCurrent(ctx context.Context, applied string, maxAge time.Duration) error {
	ledger, err := d.queue.operations.Ledger(ctx, maxAge)
	if err == nil && ledger.LastQueued() != applied {
		return errBehind
	}

	return err
}

// catchUp applies the missing operations, which can take much longer than a step.
func (d *Dispatcher) catchUp(ctx context.Context) error {
	const timeout = 10 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	d.Wake()
	return d.queue.Sync(ctx)
}

func (d *Dispatcher) demand() demand {
	wanted := newLimits(d.cfg.Policy, d.running).demand()
	wanted.runningOrderKeys = slices.Collect(maps.Keys(d.running))
	if limit := d.cfg.FailedRetriesPerSecond; limit > 0 && float64(d.failedRetries) >= limit*pollInterval.Seconds() {
		wanted.skipsRetries = true
	}

	return wanted
}

// exchange stores the results. It returns the jobs that are due, and the ID of the last operation that they reflect.
func (d *Dispatcher) exchange(ctx context.Context, wanted demand) (due []call, applied string, _ error) {
	began := time.Now()
	now := d.queue.Now()
	shard := d.cfg.Shard
	var statements pgx.Batch
	shard.lock(&statements)
	shard.store(&statements, d.attempts, now)
	shard.storeKeyChanges(&statements, d.attempts, now, d.hasFailingKeys)
	if d.hasFailingKeys && now.Sub(d.probedAt) >= pollInterval {
		shard.probeKeys(&statements, now, d.cfg.Policy)
		d.probedAt = now
	}

	shard.queue(&statements, shardStatus, shard.name).QueryRow(func(row pgx.Row) error {
		return row.Scan(&applied, &d.hasFailingKeys)
	})
	shard.selectDue(&statements, now, wanted, &due)

	finishesJobs := slices.ContainsFunc(d.attempts, func(a attempt) bool { return a.verdict.IsDone() })
	if err := d.cfg.Transact(ctx, &statements, finishesJobs); err != nil {
		return nil, "", err
	}

	if len(due) == 0 && len(wanted.busyKeys)+len(wanted.retryingKeys) > 0 {
		const restFactor = 9
		d.searchAgainAt = time.Now().Add(min(restFactor*time.Since(began), pollInterval))
	}

	d.markStored()
	return due, applied, nil
}

func (d *Dispatcher) markStored() {
	if d.cfg.OnStored != nil {
		for _, stored := range d.attempts {
			d.cfg.OnStored(stored.job, stored.verdict)
		}
	}

	d.attempts = nil
}

// startIfPermitted starts calls as far as the limits allow, unless the jobs come from an outdated table.
func (d *Dispatcher) startIfPermitted(ctx, callsCtx context.Context, due []call, applied string) error {
	if began := time.Now(); d.cfg.Check != nil && began.Sub(d.checkedAt) >= checkAge {
		if err := d.cfg.Check(ctx); err != nil {
			return err
		}

		d.checkedAt = began
	}

	if err := d.checkCurrent(ctx, applied, operations.MaxStaleness); err != nil {
		return err
	}

	d.hasJobs.Store(true)
	limits := newLimits(d.cfg.Policy, d.running)
	for _, next := range due {
		if _, isRunning := d.running[next.OrderKey]; isRunning || !limits.fits(next) {
			if time.Now().After(d.searchAgainAt) {
				d.Wake() // Other jobs may fit.
			}

			continue
		}

		limits.take(next)
		d.running[next.OrderKey] = next
		go d.call(callsCtx, next.Row) // drain waits for its last result
	}

	return nil
}
