package store

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// Lease is the right to process an inbound topic. It is safe for concurrent use. After another process has acquired
// the lease, its methods fail with event.ErrFenced.
type Lease struct {
	store    *Store
	token    string
	duration time.Duration
}

var errLeaseLost = fmt.Errorf("%w: the lease has ended", event.ErrFenced)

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
	return l.store.transact(ctx, "renew the lease", func(t tables) error {
		return l.update(ctx, t, `lease_until = now() + make_interval(secs => $3), problem = $4`,
			l.duration.Seconds(), printable(problem))
	})
}

// Release ends the lease, so that another process need not wait for its expiry.
func (l *Lease) Release(ctx context.Context) error {
	return l.store.transact(ctx, "release the lease", func(t tables) error {
		return l.update(ctx, t, `lease = NULL, lease_until = '-infinity'`)
	})
}

// update changes and locks the inbound's row, if the lease is still current. The arguments of the assignments begin
// with $3.
func (l *Lease) update(ctx context.Context, t tables, assignments string, args ...any) error {
	updated, err := t.exec(ctx, `UPDATE {s}.inbounds SET `+assignments+` WHERE name = $1 AND lease = $2`,
		append([]any{l.store.name, l.token}, args...)...)
	if err == nil && updated == 0 {
		return errLeaseLost
	}

	return err
}
