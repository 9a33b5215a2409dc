package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// prefixSearch finds the shortest prefix of a batch that fails. A prefix of length n consists of the first n items of
// the batch, where the events come first and the outcomes follow.
//
// The prefixes are applied in a transaction that is never committed. The longest prefix that has succeeded stays in the
// transaction. To try a longer prefix, only the additional items are applied, after a savepoint. A whole search
// therefore costs only a few times as much as applying the batch once.
type prefixSearch struct {
	sink  *Sink
	batch *readmodel.Batch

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
func (s *prefixSearch) search(ctx context.Context, lengths []int) error {
	// This is a binary search that begins with small steps. If a read model has a bug, most events fail, so the first
	// failure is usually near the start.
	for step := 1; len(lengths) > 0; step = min(2*step, len(lengths)) {
		i := min(step-1, len(lengths)/2)
		err := s.try(ctx, lengths[i])
		switch {
		case err == nil:
			s.longestGood = lengths[i]
			lengths = lengths[i+1:]
		case isDataError(err):
			s.shortestBad = lengths[i]
			s.fault = err
			lengths = lengths[:i]
		case isHandledByRunner(err):
			return err
		default:
			return s.sink.wrapError(ctx, "find the event at fault", err)
		}
	}

	return nil
}

// try applies the prefix of the given length, and returns its error.
func (s *prefixSearch) try(ctx context.Context, length int) error {
	continued := s.applied > 0
	err := s.extend(ctx, length)
	if err == nil || isDataError(err) || !continued {
		return err
	}

	// The read model may not support a second call in one transaction, for example if it creates a temporary table.
	s.rollback(ctx)
	return s.extend(ctx, length)
}

// checkDeferred checks deferred constraints as a commit would. The rollback makes them deferred again.
const checkDeferred = `SAVEPOINT deferred; SET CONSTRAINTS ALL IMMEDIATE; ROLLBACK TO SAVEPOINT deferred`

// extend applies items until the transaction contains the prefix of the given length. After an error, it has added
// nothing.
func (s *prefixSearch) extend(ctx context.Context, length int) error {
	if err := s.begin(ctx); err != nil {
		return err
	}

	if _, err := s.tx.Exec(ctx, `SAVEPOINT part`); err != nil {
		return err
	}

	err := s.applyUpTo(ctx, length)
	if err == nil {
		s.applied = length
		return nil
	}

	if _, undoErr := s.tx.Exec(ctx, `ROLLBACK TO SAVEPOINT part; RELEASE SAVEPOINT part`); undoErr != nil {
		s.rollback(ctx) // a panic in the middle of a statement leaves the connection unusable
	}

	return err
}

// applyUpTo applies the rest of the prefix of length n, checks the constraints, and releases the savepoint.
func (s *prefixSearch) applyUpTo(ctx context.Context, n int) error {
	if err := s.sink.applyToModel(ctx, s.tx, sliceBatch(s.batch, s.applied, n)); err != nil {
		return err
	}

	_, err := s.tx.Exec(ctx, checkDeferred+`; RELEASE SAVEPOINT part`)
	return err
}

// begin begins the transaction, unless it is open.
func (s *prefixSearch) begin(ctx context.Context) error {
	if s.tx != nil {
		return nil
	}

	tx, err := s.sink.store.pool.Begin(ctx)
	if err != nil {
		return err
	}

	s.tx = tx
	return s.sink.advance(ctx, tx, nil)
}

// rollback ends the transaction, if it is open.
func (s *prefixSearch) rollback(ctx context.Context) {
	if s.tx == nil {
		return
	}

	_ = s.tx.Rollback(ctx) // if this fails, pgx closes the connection
	s.tx = nil
	s.applied = 0
}

// sliceBatch returns a batch with the events and outcomes between two prefix lengths.
func sliceBatch(b *readmodel.Batch, from, to int) *readmodel.Batch {
	events := len(b.Events)
	part := *b
	part.Events = b.Events[min(from, events):min(to, events)]
	part.Outcomes = b.Outcomes[max(from-events, 0):max(to-events, 0)]
	return &part
}
