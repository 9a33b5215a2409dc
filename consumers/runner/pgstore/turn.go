package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
)

// turn lets the batches of a version change its tables one at a time. Each batch locks rows in the order of its events, so two
// that add to the same counters would deadlock, which PostgreSQL takes a second to notice, and again at every retry. A nil turn
// lets everybody pass.
type turn chan struct{}

func turnOf(m postgres.ReadModel) turn {
	if _, parallel := m.(postgres.Parallel); parallel {
		return nil
	}
	return make(turn, 1)
}

// take waits for the other batches of this process. Were they to wait in the server, they would hold the connections that other
// read models and queries need.
func (t turn) take(ctx context.Context) error {
	if t == nil {
		return nil
	}
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t turn) give() {
	if t != nil {
		<-t
	}
}

// lock waits for the batches of other processes, and keeps them waiting until the transaction ends.
func (t turn) lock(ctx context.Context, tx pgx.Tx, schema string) error {
	if t == nil {
		return nil
	}
	_, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, schema)
	return err
}
