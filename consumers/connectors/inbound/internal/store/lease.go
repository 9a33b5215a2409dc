package store

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Lease is the right to process an inbound topic. It is safe for concurrent use. After another process has acquired
// the lease, its methods fail with wire.ErrFenced.
type Lease struct {
	store    *Store
	token    string
	duration time.Duration
	// revision is the highest revision that PostgreSQL is known to have committed.
	revision atomic.Int64
}

var errLeaseLost = fmt.Errorf("%w: the lease has ended", wire.ErrFenced)

// Acquire returns a lease for the process owner, or nil if another lease has not expired. Only PostgreSQL's clock is
// used.
func (s *Store) Acquire(ctx context.Context, owner string, duration time.Duration) (*Lease, error) {
	lease := &Lease{store: s, token: rand.Text(), duration: duration}
	var acquired int
	err := s.transact(ctx, "acquire the lease", func(t tables) (err error) {
		// The condition comes first, so that a process that is only waiting neither locks nor writes.
		acquired, err = t.exec(ctx, `INSERT INTO {s}.inbounds AS i (name, lease, owner, lease_until)
			SELECT $1, $2, $3, now() + make_interval(secs => $4)
			WHERE NOT EXISTS (SELECT FROM {s}.inbounds WHERE name = $1 AND lease IS NOT NULL AND lease_until > now())
			ON CONFLICT (name) DO UPDATE
			SET lease = excluded.lease, owner = excluded.owner, lease_until = excluded.lease_until, problem = ''
			WHERE i.lease IS NULL OR i.lease_until <= now()`,
			s.name, lease.token, owner, duration.Seconds())
		return err
	})
	if err != nil || acquired == 0 {
		return nil, err
	}

	return lease, nil
}

// Renew extends the lease, and publishes the owner's current problem, which may be empty.
func (l *Lease) Renew(ctx context.Context, problem string) error {
	return l.transact(ctx, "renew the lease", func(t tables) (int64, error) {
		return l.update(ctx, t, `lease_until = now() + make_interval(secs => $4), problem = $5`,
			l.duration.Seconds(), jobs.Printable(problem))
	})
}

// Release ends the lease, so that another process need not wait for its expiry. It also works if the revision has gone
// back.
func (l *Lease) Release(ctx context.Context) error {
	return l.store.transact(ctx, "release the lease", func(t tables) error {
		released, err := t.exec(ctx, `UPDATE {s}.inbounds SET lease = NULL, lease_until = '-infinity'
			WHERE name = $1 AND lease = $2`, l.store.name, l.token)
		if err == nil && released == 0 {
			return errLeaseLost
		}

		return err
	})
}

// Progress returns the stored progress. It fails with wire.ErrFenced if the revision has gone back.
func (l *Lease) Progress(ctx context.Context) (progress Progress, err error) {
	known := l.revision.Load()
	err = l.transact(ctx, "read the progress", func(t tables) (int64, error) {
		state, err := l.store.readState(ctx, t)
		if err == nil && state.Revision < known {
			return 0, errLeaseLost
		}

		progress = state.Progress
		return state.Revision, err
	})
	return progress, err
}

// transact runs f in a transaction. After the commit, it remembers the revision that f has returned.
func (l *Lease) transact(ctx context.Context, operation string, f func(tables) (int64, error)) error {
	var revision int64
	err := l.store.transact(ctx, operation, func(t tables) (err error) {
		revision, err = f(t)
		return err
	})
	if err != nil {
		return err
	}

	for {
		known := l.revision.Load()
		if revision <= known || l.revision.CompareAndSwap(known, revision) {
			return nil
		}
	}
}

// update changes and locks the inbound's row, if the lease is still current, and returns the new revision. The
// arguments of the assignments begin with $4.
func (l *Lease) update(ctx context.Context, t tables, assignments string, args ...any) (revision int64, err error) {
	err = t.queryRow(ctx, `UPDATE {s}.inbounds SET `+assignments+`
		WHERE name = $1 AND lease = $2 AND revision >= $3 RETURNING revision`,
		append([]any{l.store.name, l.token, l.revision.Load()}, args...)...).Scan(&revision)
	if errors.Is(err, pgx.ErrNoRows) {
		return 0, errLeaseLost
	}

	return revision, err
}

// MarkVerified records that the stored state is known to be the latest one. See State.Age.
func (l *Lease) MarkVerified(ctx context.Context) error {
	return l.transact(ctx, "confirm the progress", func(t tables) (int64, error) {
		return l.update(ctx, t, `verified_at = now()`)
	})
}
