package readstore

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// errRestarted means that the rows that a query has read may lack the positions that it has waited for.
var errRestarted = fmt.Errorf("%w: PostgreSQL has restarted or failed over during the query", event.ErrUnavailable)

// incarnation is one observation of the server.
type incarnation struct {
	// id is the result of pg.IncarnationSQL. It is empty before the first observation.
	id string
	// connections is the result of openedConnections before the observation began.
	connections int64
}

// Guard protects a query that relies on the result of Wait. Call Guard before Wait, and the returned function after
// the query. That function returns event.ErrUnavailable if PostgreSQL has restarted or failed over in between, or if
// that cannot be determined. It sends one statement if the pool has opened a connection since the checkpoints were
// read, or may use a pooler, and otherwise none.
//
// Projections commit asynchronously, so a crash can lose rows that Wait has already reported. Reading the checkpoints
// again would not detect that, because the projection may have restored the rows since the query.
func (w *Waiter) Guard() (confirm func(context.Context) error) {
	restartsBefore := w.restarts.Load()
	return func(ctx context.Context) error {
		if w.mayHaveMissedRestart() {
			observed := incarnation{connections: w.openedConnections()}
			if err := w.cfg.Pool.QueryRow(ctx, pg.IncarnationSQL).Scan(&observed.id); err != nil {
				return StoreError(ctx, "check for a restart of PostgreSQL", err)
			}

			w.observe(observed)
		}

		if w.restarts.Load() != restartsBefore {
			return errRestarted
		}

		return nil
	}
}

// mayHaveMissedRestart reports whether a statement may have run on an incarnation that has not been observed. A direct
// connection ends with its incarnation, so only a new one can reach the next. A connection to a pooler can reach any.
func (w *Waiter) mayHaveMissedRestart() bool {
	isDirect := w.cfg.Direct.URL == "" && w.listening.Load()
	if !isDirect {
		return true
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cfg.Pool.Stat().NewConnsCount() != w.mu.incarnation.connections
}

// openedConnections returns how often the pool has begun to connect. It returns -1 while an attempt is in progress,
// because that attempt may still reach the next incarnation.
func (w *Waiter) openedConnections() int64 {
	begun := w.cfg.Pool.Stat().NewConnsCount()
	if w.cfg.Pool.Stat().ConstructingConns() > 0 { // a later reading, so that it covers all counted attempts
		return -1
	}

	return begun
}

// observe records an observation that came without checkpoints.
func (w *Waiter) observe(observed incarnation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observeLocked(observed)
}

// observeLocked records an observation. After a restart, it discards the checkpoints. The caller must hold w.mu.
func (w *Waiter) observeLocked(observed incarnation) {
	previous := w.mu.incarnation
	w.mu.incarnation = observed
	if previous.id == "" || previous.id == observed.id {
		return
	}

	w.restarts.Add(1)
	w.mu.checkpoints = nil
	w.stale.Store(true)
	w.wake()
}
