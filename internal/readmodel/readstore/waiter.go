package readstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Channel is the Postgres notification channel on which the SQL sink reports that a checkpoint has moved.
const Channel = "cqrsflow_checkpoints"

// ResetPayload marks the notification that a read model has been emptied or filled.
const ResetPayload = "reset"

// Model is a read model: the name of its projection, and the aggregate types whose events the projection reads. Waiting
// for it ignores positions of other aggregate types.
type Model struct {
	Name string
	// Aggregates are the aggregate types that the projection reads, named as in positions. Empty means all types.
	Aggregates []string
	// Tenanted reports whether its rows belong to tenants.
	Tenanted bool
	// IsIndex is true for a search index.
	IsIndex bool
	// Mirrors is the list of a built-in search index. Live queries watch that list instead of the index.
	Mirrors string
	// Joins are the other read models of a custom query. Of the Waiter's methods, only Watch includes them.
	Joins []Model
}

// WithJoins returns the read model, followed by its Joins.
func (m Model) WithJoins() iter.Seq[Model] { return slices.Values(append([]Model{m}, m.Joins...)) }

// Reads reports whether the projection reads the events of an aggregate type, which is named as in positions.
func (m Model) Reads(aggregate string) bool {
	return len(m.Aggregates) == 0 || slices.Contains(m.Aggregates, aggregate)
}

// WaiterConfig configures a Waiter.
type WaiterConfig struct {
	// Pool reads the checkpoints. Required. The Waiter opens one more connection, with the pool's settings.
	Pool pg.DB
	// Direct, if it has a URL, replaces the settings of that connection. It is needed if the pool connects through a
	// connection pooler such as PgBouncer, because a pooler delivers no notifications. Without notifications, the
	// checkpoints are read every 10 ms while callers wait.
	Direct pg.Database
	// Recheck is the interval at which the checkpoints are read while callers wait, in case a notification is lost.
	// The default is 250 ms, the minimum 1 ms.
	Recheck time.Duration
	// IdleRecheck is the interval while no caller waits. The default is 1 s.
	IdleRecheck time.Duration
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// validate sets the defaults, and then checks the configuration.
func (c *WaiterConfig) validate() error {
	c.Recheck = cmp.Or(c.Recheck, 250*time.Millisecond)
	c.IdleRecheck = cmp.Or(c.IdleRecheck, time.Second)
	c.Logger = cmp.Or(c.Logger, slog.Default())

	switch {
	case c.Pool.Pool == nil:
		return fmt.Errorf("%w: waiter: Pool is missing", event.ErrConfig)
	case c.Recheck < time.Millisecond:
		return fmt.Errorf("%w: waiter: Recheck is %v; it must be at least 1ms", event.ErrConfig, c.Recheck)
	case c.IdleRecheck < c.Recheck:
		return fmt.Errorf("%w: waiter: IdleRecheck is %v; it must be at least Recheck, %v",
			event.ErrConfig, c.IdleRecheck, c.Recheck)
	}

	return nil
}

// Waiter tracks the progress of the SQL read models, and lets callers wait until a read model has applied given
// positions. One Waiter, with one LISTEN connection, is enough for a process. It works only while Run is running. It is
// safe for concurrent use.
type Waiter struct {
	cfg WaiterConfig
	// wakeup makes the goroutine that reads the checkpoints check whether a read is due.
	wakeup chan struct{}
	// waiting is the number of callers that are in Wait.
	waiting atomic.Int64
	// stale is set if the checkpoints may have moved since the last read began. That is the case after a notification,
	// and whenever listening is false.
	stale atomic.Bool
	// listening is set while the LISTEN connection works.
	listening atomic.Bool
	// polling is set while the pool works, but there are no notifications.
	polling atomic.Bool
	// restarts counts how often the incarnation of the server has changed. See Guard.
	restarts atomic.Int64
	// resets counts the notifications with ResetPayload.
	resets atomic.Int64

	mu struct {
		sync.Mutex
		checkpoints checkpoints   // nil after an error
		filled      []string      // the projections that are filled, as of the last successful read
		blocked     []string      // the projections that have dead letters, as of the same read
		resets      int64         // Waiter.resets before that read
		incarnation incarnation   // the last observation of the server
		err         error         // the error of the last attempt to read the checkpoints
		changed     chan struct{} // closed and replaced after every attempt
		watches     []watch       // see Watch
	}
}

// checkpoints maps the name of a projection to the positions that its active version has reached, sorted by aggregate
// and partition. It is nil before the first read.
type checkpoints map[string][]event.Position

// NewWaiter returns a Waiter. Its errors wrap event.ErrConfig.
func NewWaiter(cfg WaiterConfig) (*Waiter, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	w := &Waiter{cfg: cfg, wakeup: make(chan struct{}, 1)}
	w.mu.changed = make(chan struct{})
	return w, nil
}

// Run follows the checkpoints until the context ends, and then returns nil. It reconnects if the connection is lost.
func (w *Waiter) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { w.listen(ctx); return nil })
	group.Go(func() error { w.follow(ctx); return nil })
	return group.Wait()
}

// Wait waits until the read model has applied the positions. It returns the read model's progress at that time, with
// one position for each partition in which anything was applied. If the context's deadline passes first, the error is
// query.ErrBehind, or event.ErrUnavailable if the checkpoints cannot be read. If the context is canceled, Wait returns
// the context's error. A crash of PostgreSQL can undo the progress; use Guard to detect that.
func (w *Waiter) Wait(ctx context.Context, model Model, after []event.Position) ([]event.Position, error) {
	w.waiting.Add(1)
	defer w.waiting.Add(-1)
	for first := true; ; first = false {
		known, changed, readErr := w.state()
		if known != nil && Covers(known[model.Name], model, after) {
			return appliedPositions(known[model.Name], model), nil
		}
		if first {
			w.wake()
		}

		select {
		case <-changed:
		case <-ctx.Done():
			switch {
			case !errors.Is(ctx.Err(), context.DeadlineExceeded):
				return nil, fmt.Errorf("wait for read model %s: %w", model.Name, ctx.Err())
			case readErr != nil:
				return nil, fmt.Errorf("wait for read model %s: %w", model.Name, readErr)
			case known == nil:
				return nil, fmt.Errorf("wait for read model %s: %w", model.Name, event.ErrUnavailable)
			}

			return appliedPositions(known[model.Name], model), fmt.Errorf("wait for read model %s: %w",
				model.Name, readoptions.ErrBehind)
		}
	}
}

// state returns the checkpoints from the last read, a channel that is closed after the next read, and the error of the
// last read. After a reset, the checkpoints are nil until the next read.
func (w *Waiter) state() (checkpoints, <-chan struct{}, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.resets != w.resets.Load() {
		return nil, w.mu.changed, w.mu.err
	}

	return w.mu.checkpoints, w.mu.changed, w.mu.err
}

// wake signals the wakeup channel, without blocking.
func (w *Waiter) wake() {
	select {
	case w.wakeup <- struct{}{}:
	default: // a signal is already pending
	}
}

const (
	// pollInterval replaces Recheck when there are no notifications.
	pollInterval = 10 * time.Millisecond
	// readTimeout limits one read of the checkpoints.
	readTimeout = 5 * time.Second
	// connectTimeout and closeTimeout limit opening and closing the LISTEN connection.
	connectTimeout = 10 * time.Second
	closeTimeout   = time.Second
	// minReconnectDelay and maxReconnectDelay bound the pause before the LISTEN connection is opened again.
	minReconnectDelay = 100 * time.Millisecond
	maxReconnectDelay = 5 * time.Second
)

// errPooled means that LISTEN cannot be used, because the pooler gives the session to other clients.
var errPooled = errors.New("the connection goes through a pooler")

// follow reads the checkpoints at intervals, and immediately if they may have moved while a caller waits. If no caller
// waits, it reads them at most once per Recheck, even if there are watchers (see Watch). Otherwise, a busy projection
// would cost one query per notification.
func (w *Waiter) follow(ctx context.Context) {
	for {
		w.stale.Store(!w.listening.Load())
		w.read(ctx)
		if !w.waitForNextRead(ctx, time.Now()) {
			return
		}
	}
}

// waitForNextRead blocks until the checkpoints must be read again. It returns false if ctx ends first.
func (w *Waiter) waitForNextRead(ctx context.Context, lastRead time.Time) bool {
	for {
		due := lastRead.Add(w.readInterval())
		select {
		case <-ctx.Done():
			return false
		case <-time.After(time.Until(due)):
			return true
		case <-w.wakeup:
			urgent := w.waiting.Load() > 0 && w.stale.Load()
			if urgent || time.Since(lastRead) >= w.cfg.Recheck {
				return true
			}
		}
	}
}

// readInterval returns the current interval between two reads of the checkpoints.
func (w *Waiter) readInterval() time.Duration {
	interval := w.cfg.IdleRecheck
	if w.waiting.Load() > 0 {
		interval = w.cfg.Recheck
		if w.polling.Load() {
			interval = min(interval, pollInterval)
		}
	}

	if w.stale.Load() && w.hasWatchers() {
		interval = min(interval, w.cfg.Recheck)
	}

	return interval
}

// checkpointsSQL selects the positions that the active version of each projection has reached.
const checkpointsSQL = `
SELECT c.consumer, c.aggregate, c.partition, c.command_offset
FROM {meta}.checkpoints c
JOIN {meta}.consumers p ON p.consumer = c.consumer AND p.active_version = c.version
WHERE c.source = 'events'
ORDER BY c.consumer, c.aggregate, c.partition`

// read reads the checkpoints from PostgreSQL, and stores them or the error.
func (w *Waiter) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	resets := w.resets.Load()
	known, filled, blocked, observed, err := w.queryCheckpoints(ctx)
	if err != nil {
		if ctx.Err() == nil {
			w.cfg.Logger.Warn("checkpoints cannot be read", "error", err)
		}

		if isPoolTimeout(err) {
			err = errNoConnection
		}

		w.discardCheckpoints(fmt.Errorf("read checkpoints: %w: %w", event.ErrUnavailable, err))
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.observeLocked(observed)
	w.mu.resets = resets
	w.mu.blocked = blocked
	w.setFilledLocked(filled)
	w.publishLocked(known, nil)
}

// queryCheckpoints returns the checkpoints, the projections that are filled, those that have dead letters, and the
// incarnation of the server.
func (w *Waiter) queryCheckpoints(
	ctx context.Context,
) (known checkpoints, filled, blocked []string, observed incarnation, err error) {
	known = checkpoints{}
	observed = incarnation{connections: w.openedConnections()}

	var batch pgx.Batch // one transaction, so that a pooler uses one server
	batch.Queue(pg.IncarnationSQL).QueryRow(func(row pgx.Row) error { return row.Scan(&observed.id) })
	batch.Queue(w.cfg.Pool.SQL(checkpointsSQL)).Query(func(rows pgx.Rows) error {
		var projection string
		var position event.Position
		targets := []any{&projection, &position.Aggregate, &position.Partition, &position.Offset}
		_, err := pgx.ForEachRow(rows, targets, func() error {
			known[projection] = append(known[projection], position)
			return nil
		})
		return err
	})
	batch.Queue(w.cfg.Pool.SQL(filledSQL)).QueryRow(func(row pgx.Row) error { return row.Scan(&filled) })
	// This follows the checkpoints, so that it sees the dead letters that were committed with them.
	batch.Queue(w.cfg.Pool.SQL(blockedSQL)).QueryRow(func(row pgx.Row) error { return row.Scan(&blocked) })
	err = w.cfg.Pool.SendBatch(ctx, &batch).Close()
	return known, filled, blocked, observed, err
}

// discardCheckpoints forgets the checkpoints after an error, because a server that has crashed may have lost the last
// transactions.
func (w *Waiter) discardCheckpoints(err error) {
	w.stale.Store(true)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.publishLocked(nil, err)
}

// publishLocked stores the result of a read, and wakes the waiting callers. The caller must hold w.mu.
func (w *Waiter) publishLocked(known checkpoints, err error) {
	w.notify(known)
	w.mu.checkpoints, w.mu.err = known, err
	close(w.mu.changed)
	w.mu.changed = make(chan struct{})
}

// listen receives notifications, and wakes the goroutine that reads the checkpoints (Waiter.follow). If the connection
// is lost, it reconnects with exponential backoff.
func (w *Waiter) listen(ctx context.Context) {
	for attempt := 0; ; attempt++ {
		connected, err := w.listenOnce(ctx)
		if ctx.Err() != nil {
			return
		}

		pooled := errors.Is(err, errPooled)
		w.polling.Store(pooled || w.cfg.Direct.URL != "")
		w.wake()
		if pooled {
			w.cfg.Logger.Info("PostgreSQL is behind a pooler, so waiting for read models polls; postgres.direct_url " +
				"(CQRSFLOW_POSTGRES_DIRECT_URL) makes it quicker")
			return
		}

		if connected {
			attempt = 0
			w.discardCheckpoints(fmt.Errorf("follow the checkpoints: %w: %w", event.ErrUnavailable, err))
		}

		w.cfg.Logger.Warn("notifications of checkpoints are interrupted", "error", err)
		if backoff.Wait(ctx, minReconnectDelay, maxReconnectDelay, attempt) != nil {
			return
		}
	}
}

// listenOnce opens a connection and receives notifications until the connection fails or ctx ends. The result
// "connected" reports whether LISTEN had succeeded before that.
func (w *Waiter) listenOnce(ctx context.Context) (connected bool, err error) {
	connectCtx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var conn *pgx.Conn
	if w.cfg.Direct.URL != "" {
		conn, err = w.cfg.Direct.ConnectDirectly(connectCtx, w.cfg.Pool)
	} else {
		conn, err = pg.Connect(connectCtx, w.cfg.Pool.Config())
	}

	if err != nil {
		return false, err
	}
	defer func() {
		closeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		_ = conn.Close(closeCtx) // the connection is lost or no longer needed, so an error does not matter
	}()
	if pg.Pooled(conn) {
		return false, errPooled
	}

	if _, err := conn.Exec(connectCtx, "LISTEN "+Channel); err != nil {
		return false, err
	}

	w.polling.Store(false)
	w.listening.Store(true)
	defer w.listening.Store(false)
	for {
		w.stale.Store(true) // in the first iteration, for notifications that were missed before LISTEN
		w.wake()
		notification, err := conn.WaitForNotification(ctx)
		if err != nil {
			return true, err
		}
		if notification.Payload == ResetPayload {
			w.resets.Add(1)
		}
	}
}

// Covers reports whether the positions that a read model has reached include all required positions. It ignores the
// positions of aggregate types that the model does not read.
func Covers(reached []event.Position, model Model, required []event.Position) bool {
	for _, want := range required {
		if want.IsZero() || !model.Reads(want.Aggregate) {
			continue
		}

		applied := slices.ContainsFunc(reached, func(p event.Position) bool {
			return p.Aggregate == want.Aggregate && p.Partition == want.Partition && p.Offset >= want.Offset
		})
		if !applied {
			return false
		}
	}

	return true
}

// appliedPositions returns the positions of the partitions that have applied anything.
func appliedPositions(known []event.Position, model Model) []event.Position {
	applied := make([]event.Position, 0, len(known))
	for _, p := range known {
		if p.Offset >= 0 && model.Reads(p.Aggregate) {
			applied = append(applied, p)
		}
	}

	return applied
}

// Tracker is a Waiter bound to one read model.
type Tracker struct {
	waiter *Waiter
	model  Model
}

// Of returns a Tracker for a read model.
func (w *Waiter) Of(m Model) Tracker { return Tracker{waiter: w, model: m} }

// Wait is Waiter.Wait for the read model.
func (t Tracker) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	return t.waiter.Wait(ctx, t.model, after)
}

// Applied returns the result of Wait for no positions, or false if that call would have to wait.
func (t Tracker) Applied() (positions []event.Position, isKnown bool) {
	known, _, _ := t.waiter.state()
	return appliedPositions(known[t.model.Name], t.model), known != nil
}
