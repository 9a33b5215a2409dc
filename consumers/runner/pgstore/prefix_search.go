package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
)

// prefixSearch finds the shortest prefix of a batch that fails. A prefix of length n consists of the first n items of
// the batch, where the events come first and the outcomes follow.
//
// The prefixes are applied in a transaction that is never committed. The longest prefix that has succeeded stays in the
// transaction. To try a longer prefix, only the additional items are applied, after a savepoint. A whole search
// therefore costs only a few times as much as applying the batch once.
type prefixSearch struct {
	sink  *Sink
	batch *runner.Batch

	// longestGood is the length of the longest prefix that has succeeded. shortestBad is the length of the shortest
	// prefix that has failed, and fault is its error. fault is nil if no prefix has failed.
	longestGood, shortestBad int
	fault                    error

	// tx is nil before the first attempt and after rollback. applied is the length of the prefix that it contains.
	tx      pgx.Tx
	applied int
}

// search narrows the range between longestGood and shortestBad until none of the given lengths lies inside it. The
// lengths must be in ascending order.
func (r *prefixSearch) search(ctx context.Context, lengths []int) error {
	// This is a binary search that begins with small steps. If a read model has a bug, most events fail, so the first
	// failure is usually near the start.
	for step := 1; len(lengths) > 0; step = min(2*step, len(lengths)) {
		i := min(step-1, len(lengths)/2)
		err := r.try(ctx, lengths[i])
		switch {
		case err == nil:
			r.longestGood = lengths[i]
			lengths = lengths[i+1:]
		case isDataError(err):
			r.shortestBad = lengths[i]
			r.fault = err
			lengths = lengths[:i]
		case isHandledByRunner(err):
			return err
		default:
			return r.sink.wrapError(ctx, "find the event at fault", err)
		}
	}

	return nil
}

// try applies the prefix of the given length, and returns its error.
func (r *prefixSearch) try(ctx context.Context, length int) error {
	continued := r.applied > 0
	err := r.extend(ctx, length)
	if err == nil || isDataError(err) || !continued {
		return err
	}

	// The read model may not support a second call in one transaction, for example if it creates a temporary table.
	r.rollback(ctx)
	return r.extend(ctx, length)
}

// checkDeferred checks deferred constraints as a commit would. The rollback makes them deferred again.
const checkDeferred = `SAVEPOINT deferred; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO SAVEPOINT deferred`

// extend applies items until the transaction contains the prefix of the given length. After an error, it has added
// nothing.
func (r *prefixSearch) extend(ctx context.Context, length int) error {
	if err := r.begin(ctx); err != nil {
		return err
	}

	if _, err := r.tx.Exec(ctx, `SAVEPOINT part`); err != nil {
		return err
	}

	err := r.applyUpTo(ctx, length)
	if err == nil {
		r.applied = length
		return nil
	}

	if _, undoErr := r.tx.Exec(ctx, `ROLLBACK TO SAVEPOINT part; RELEASE SAVEPOINT part`); undoErr != nil {
		r.rollback(ctx) // a panic in the middle of a statement leaves the connection unusable
	}

	return err
}

// applyUpTo applies the rest of the prefix of length n, checks the constraints, and releases the savepoint.
func (r *prefixSearch) applyUpTo(ctx context.Context, n int) error {
	if err := r.sink.applyToModel(ctx, r.tx, sliceBatch(r.batch, r.applied, n)); err != nil {
		return err
	}

	_, err := r.tx.Exec(ctx, checkDeferred+`; RELEASE SAVEPOINT part`)
	return err
}

// begin begins the transaction, unless it is open.
func (r *prefixSearch) begin(ctx context.Context) error {
	if r.tx != nil {
		return nil
	}

	tx, err := r.sink.store.pool.Begin(ctx)
	if err != nil {
		return err
	}

	r.tx = tx
	return r.sink.advance(ctx, tx, nil)
}

// rollback ends the transaction, if it is open.
func (r *prefixSearch) rollback(ctx context.Context) {
	if r.tx == nil {
		return
	}

	_ = r.tx.Rollback(ctx) // if this fails, pgx closes the connection
	r.tx = nil
	r.applied = 0
}

// sliceBatch returns a batch with the events and outcomes between two prefix lengths.
func sliceBatch(b *runner.Batch, from, to int) *runner.Batch {
	events := len(b.Events)
	part := *b
	part.Events = b.Events[min(from, events):min(to, events)]
	part.Outcomes = b.Outcomes[max(from-events, 0):max(to-events, 0)]
	return &part
}
