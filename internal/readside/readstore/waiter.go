package readstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/query"
)

// Channel is the Postgres notification channel on which the SQL sink reports that a checkpoint has moved.
const Channel = "cqrsflow_checkpoints"

// Model is a read model: the name of its projection, and the aggregate types whose events the projection reads. Waiting
// for it ignores positions of other aggregate types.
type Model struct {
	Name string
	// Aggregates has the aggregate types that it reads, as positions name them; none means all.
	Aggregates []string
	// Tenanted reports whether its rows belong to tenants.
	Tenanted bool
	// Mirrors is, for a search index, the name of the read model whose rows it has.
	Mirrors string
}

func (m Model) reads(aggregate string) bool {
	return len(m.Aggregates) == 0 || slices.Contains(m.Aggregates, aggregate)
}

// WaiterConfig configures a Waiter.
type WaiterConfig struct {
	// Pool reads the checkpoints. Required. The Waiter opens one more connection, with the pool's settings.
	Pool pgschema.DB
	// Direct, if it has a URL, replaces the settings of that connection, where the pool's lead to a pooler. Without it,
	// there are no notifications then, and the checkpoints are read every 10 ms while callers wait.
	Direct pgschema.Database
	// Recheck is the interval at which the checkpoints are read while callers wait, because notifications can be lost.
	// The default is 250 ms, the minimum 1 ms.
	Recheck time.Duration
	// IdleRecheck is the interval while nobody waits. The default is 1 s.
	IdleRecheck time.Duration
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

func (c *WaiterConfig) validate() error {
	c.Recheck = cmp.Or(c.Recheck, 250*time.Millisecond)
	c.IdleRecheck = cmp.Or(c.IdleRecheck, time.Second)
	if c.Logger == nil {
		c.Logger = slog.Default()
	}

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

// Waiter tracks how far the SQL read models are, and lets callers wait until one has applied some positions. One
// Waiter, with one LISTEN connection, is enough for a process. It works while Run runs. It is safe for concurrent use.
type Waiter struct {
	cfg     WaiterConfig
	kick    chan struct{}
	waiting atomic.Int64
	// news is set if the checkpoints may have moved since the last read began: after a notification, and always while
	// there are none because listening is false.
	news, listening atomic.Bool
	// polls is set while the pool works, but there are no notifications.
	polls atomic.Bool

	mu struct {
		sync.Mutex
		marks   marks         // nil after an error
		err     error         // of the last attempt to read
		changed chan struct{} // closed and replaced after every attempt
		watches []watch
	}
}

// marks has the command offsets of the active checkpoints by projection, sorted by aggregate and partition. It is nil
// before the first read.
type marks map[string][]event.Position

// NewWaiter returns a Waiter. Its errors wrap event.ErrConfig.
func NewWaiter(cfg WaiterConfig) (*Waiter, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	w := &Waiter{cfg: cfg, kick: make(chan struct{}, 1)}
	w.mu.changed = make(chan struct{})
	return w, nil
}

// Run follows the checkpoints until the context ends, and then returns nil. If it loses Postgres, it tries again.
func (w *Waiter) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { w.listen(ctx); return nil })
	g.Go(func() error { w.follow(ctx); return nil })
	return g.Wait()
}

// Wait waits until the read model has applied the positions. It returns how far the read model is then, with one
// position for each partition that has applied any. If the context's deadline passes first, the error is
// query.ErrBehind, or event.ErrUnavailable if the checkpoints cannot be read. If the context is canceled, the error is
// the context's.
func (w *Waiter) Wait(ctx context.Context, m Model, after []event.Position) ([]event.Position, error) {
	w.waiting.Add(1)
	defer w.waiting.Add(-1)
	for first := true; ; first = false {
		known, changed, err := w.state()
		if known != nil && Covers(known[m.Name], m, after) {
			return through(known[m.Name], m), nil
		}
		if first {
			w.wake()
		}

		select {
		case <-changed:
		case <-ctx.Done():
			switch {
			case !errors.Is(ctx.Err(), context.DeadlineExceeded):
				return nil, fmt.Errorf("wait for read model %s: %w", m.Name, ctx.Err())
			case known == nil || err != nil:
				return nil, fmt.Errorf("wait for read model %s: %w", m.Name, cmp.Or(err, event.ErrUnavailable))
			}

			return through(known[m.Name], m), fmt.Errorf("wait for read model %s: %w", m.Name, query.ErrBehind)
		}
	}
}

// state returns what was last read, a channel that is closed after the next attempt, and the error of the last one.
func (w *Waiter) state() (marks, <-chan struct{}, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.marks, w.mu.changed, w.mu.err
}

func (w *Waiter) wake() {
	select {
	case w.kick <- struct{}{}:
	default: // one is pending already
	}
}

// poll is Recheck without notifications.
const poll = 10 * time.Millisecond

// errPooled means that LISTEN would stay in a session that others get.
var errPooled = errors.New("the connection goes through a pooler")

// follow reads the checkpoints when there is news for somebody who waits, and at intervals. While nobody waits, or only
// watches, it reads them at most once per Recheck, so that a busy projection does not cost one query per notification.
func (w *Waiter) follow(ctx context.Context) {
	var last time.Time
	for {
		w.news.Store(!w.listening.Load())
		w.read(ctx)
		last = time.Now()
		for {
			every := w.cfg.IdleRecheck
			if w.waiting.Load() > 0 {
				every = w.cfg.Recheck
				if w.polls.Load() {
					every = min(every, poll)
				}
			}

			if w.news.Load() && w.watched() {
				every = min(every, w.cfg.Recheck)
			}

			kicked := false
			select {
			case <-ctx.Done():
				return
			case <-w.kick:
				kicked = true
			case <-time.After(time.Until(last.Add(every))):
			}

			if !kicked || w.waiting.Load() > 0 && w.news.Load() || time.Since(last) >= w.cfg.Recheck {
				break
			}
		}
	}
}

const checkpointsSQL = `
SELECT c.projection, c.aggregate, c.partition, c.command_offset
FROM {meta}.checkpoints c
JOIN {meta}.projections p ON p.projection = c.projection AND p.active_version = c.version
WHERE c.source = 'events'
ORDER BY c.projection, c.aggregate, c.partition`

func (w *Waiter) read(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	known := marks{}
	var name string
	var p event.Position
	rows, _ := w.cfg.Pool.Query(ctx, checkpointsSQL) // ForEachRow returns its error
	_, err := pgx.ForEachRow(rows, []any{&name, &p.Aggregate, &p.Partition, &p.Offset}, func() error {
		known[name] = append(known[name], p)
		return nil
	})
	if err != nil {
		if ctx.Err() == nil {
			w.cfg.Logger.Warn("checkpoints cannot be read", "error", err)
		}

		err = fmt.Errorf("read checkpoints: %w: %w", event.ErrUnavailable, err)
	}

	w.learn(known, err)
}

// learn records the checkpoints and wakes who waits. An error makes w forget them, because a server that has crashed
// may have lost the last transactions.
func (w *Waiter) learn(known marks, err error) {
	if err != nil {
		known = nil
		w.news.Store(true)
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.notify(known)
	w.mu.marks, w.mu.err = known, err
	close(w.mu.changed)
	w.mu.changed = make(chan struct{})
}

// listen turns notifications into kicks. If it loses the connection, it connects again, with growing pauses.
func (w *Waiter) listen(ctx context.Context) {
	const first, most = 100 * time.Millisecond, 5 * time.Second
	for attempt := 0; ; attempt++ {
		connected, err := w.listenOnce(ctx)
		if ctx.Err() != nil {
			return
		}

		pooled := errors.Is(err, errPooled)
		w.polls.Store(pooled || w.cfg.Direct.URL != "")
		w.wake()
		if pooled {
			w.cfg.Logger.Info("PostgreSQL is behind a pooler, so waiting for read models polls; postgres.direct_url " +
				"(CQRSFLOW_POSTGRES_DIRECT_URL) makes it quicker")
			return
		}

		if connected {
			attempt = 0
			w.learn(nil, fmt.Errorf("follow the checkpoints: %w: %w", event.ErrUnavailable, err))
		}

		w.cfg.Logger.Warn("notifications of checkpoints are interrupted", "error", err)
		if backoff.Wait(ctx, first, most, attempt) != nil {
			return
		}
	}
}

func (w *Waiter) listenOnce(ctx context.Context) (connected bool, err error) {
	dial, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var conn *pgx.Conn
	if w.cfg.Direct.URL != "" {
		conn, err = w.cfg.Direct.ConnectDirectly(dial, w.cfg.Pool)
	} else {
		conn, err = pgschema.Connect(dial, w.cfg.Pool.Config())
	}

	if err != nil {
		return false, err
	}
	defer func() {
		bye, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = conn.Close(bye) // the connection is lost or no longer needed, so an error does not matter
	}()
	if pgschema.Pooled(conn) {
		return false, errPooled
	}

	if _, err := conn.Exec(dial, "LISTEN "+Channel); err != nil {
		return false, err
	}

	w.polls.Store(false)
	w.listening.Store(true)
	defer w.listening.Store(false)
	for {
		w.news.Store(true) // the first time for whatever was missed before
		w.wake()
		if _, err := conn.WaitForNotification(ctx); err != nil {
			return true, err
		}
	}
}

// Covers reports whether the model has applied all positions of the aggregate types that it reads.
func Covers(known []event.Position, m Model, after []event.Position) bool {
	for _, want := range after {
		if want.IsZero() || !m.reads(want.Aggregate) {
			continue
		}

		if !slices.ContainsFunc(known, func(p event.Position) bool {
			return p.Aggregate == want.Aggregate && p.Partition == want.Partition && p.Offset >= want.Offset
		}) {
			return false
		}
	}

	return true
}

// through returns the positions of the partitions that have applied anything.
func through(known []event.Position, m Model) []event.Position {
	out := make([]event.Position, 0, len(known))
	for _, p := range known {
		if p.Offset >= 0 && m.reads(p.Aggregate) {
			out = append(out, p)
		}
	}

	return out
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
