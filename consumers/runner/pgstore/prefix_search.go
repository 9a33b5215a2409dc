package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
)

// prefixSearch applies prefixes of a batch in a transaction that is never committed. A prefix counts the batch's events
// and then its outcomes. The longest prefix that has succeeded stays in the transaction. To try a longer prefix, only
// the remainder is applied, after a savepoint. So a search costs a few times the batch's size.
type prefixSearch struct {
	sink  *Sink
	batch *runner.Batch

	// good is the length of the longest prefix that has succeeded. bad is the length of the shortest prefix that has
	// failed, and fault is its error. fault is nil if no prefix has failed.
	good, bad int
	fault     error

	// tx is nil before the first attempt and after rollback. applied is the length of the prefix that it contains.
	tx      pgx.Tx
	applied int
}

// search tries prefixes until good and bad have none of the given lengths between them. The lengths must ascend.
func (r *prefixSearch) search(ctx context.Context, lengths []int) error {
	// Short prefixes come first: if a read model has a bug, most events fail.
	for step := 1; len(lengths) > 0; step = min(2*step, len(lengths)) {
		i := min(step-1, len(lengths)/2)
		err := r.try(ctx, lengths[i])
		switch {
		case err == nil:
			r.good = lengths[i]
			lengths = lengths[i+1:]
		case isDataError(err):
			r.bad = lengths[i]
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

// try returns the error of the prefix of length n.
func (r *prefixSearch) try(ctx context.Context, n int) error {
	continued := r.applied > 0
	err := r.extend(ctx, n)
	if err == nil || isDataError(err) || !continued {
		return err
	}

	// The read model may not support a second call in one transaction, for example if it creates a temporary table.
	r.rollback(ctx)
	return r.extend(ctx, n)
}

// checkDeferred checks deferred constraints as a commit would. The rollback makes them deferred again.
const checkDeferred = `SAVEPOINT deferred; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO SAVEPOINT deferred`

// extend adds to the transaction until it contains the prefix of length n. After an error, it has added nothing.
func (r *prefixSearch) extend(ctx context.Context, n int) error {
	if err := r.begin(ctx); err != nil {
		return err
	}

	if _, err := r.tx.Exec(ctx, `SAVEPOINT part`); err != nil {
		return err
	}

	err := r.applyUpTo(ctx, n)
	if err == nil {
		r.applied = n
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
