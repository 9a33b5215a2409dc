package erasures

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// pollInterval is the pause while no user is due. maxFailurePause limits the pause after repeated failures.
	pollInterval    = time.Second
	maxFailurePause = time.Minute
	// lease is how long one process has for a user. If the process fails or dies, the user is then due again.
	lease = time.Minute
	// maxConcurrent is the number of users that one process erases at a time. An erasure can wait for a consumer, and
	// must not delay other users meanwhile.
	maxConcurrent = 8
)

// Queue erases the personal data that erased users have in the application's streams. Its entries are the rows of the
// projection, which come from the log. So no user is missed after a crash, or after the database was restored. Several
// processes can run the queue at the same time.
type Queue struct {
	DB pg.DB
	// Erase erases the subject with a user's ID. It can be called more than once for a user.
	Erase func(ctx context.Context, subject string) error
	Log   *slog.Logger
}

// Run returns when ctx and all erasures have ended.
func (q Queue) Run(ctx context.Context) {
	var erasures sync.WaitGroup
	defer erasures.Wait()

	slots := make(chan struct{}, maxConcurrent)
	for {
		slots <- struct{}{} // erasures end with ctx
		user, ok := q.awaitUser(ctx)
		if !ok {
			return
		}

		erasures.Go(func() {
			defer func() { <-slots }()
			if err := q.erase(ctx, user); err != nil && ctx.Err() == nil {
				q.Log.Warn("cannot erase the personal data of an erased user; trying again later", "error", err)
			}
		})
	}
}

// awaitUser waits until it has leased a user. ok is false if ctx has ended.
func (q Queue) awaitUser(ctx context.Context) (user string, ok bool) {
	for failures := 0; ctx.Err() == nil; {
		user, err := q.leaseNext(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			q.Log.Warn("cannot look for erased users with personal data; trying again later", "error", err)
			_ = backoff.Wait(ctx, pollInterval, maxFailurePause, failures) // the loop notices the end of ctx
			failures++
		case user != "":
			return user, true
		default:
			failures = 0
			_ = backoff.Sleep(ctx, pollInterval)
		}
	}

	return "", false
}

// leaseNext leases the user who has been due for the longest time. It returns "" if no user is due.
func (q Queue) leaseNext(ctx context.Context) (user string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lease)
	defer cancel()

	err = q.DB.QueryRow(ctx, `
		UPDATE {views}.erasures SET subject_due_at = now() + $1::interval
		WHERE user_id = (
			SELECT user_id FROM {views}.erasures WHERE subject_due_at <= now()
			ORDER BY subject_due_at LIMIT 1 FOR UPDATE SKIP LOCKED)
		RETURNING user_id`, lease).Scan(&user)
	if errors.Is(err, pgx.ErrNoRows) {
		return "", nil
	}

	return user, err
}

// erase erases the personal data of a leased user, and removes the user from the queue.
func (q Queue) erase(ctx context.Context, user string) error {
	ctx, cancel := context.WithTimeout(ctx, lease)
	defer cancel()
	if err := q.Erase(ctx, user); err != nil {
		return fmt.Errorf("user %s: %w", user, err)
	}

	if _, err := q.DB.Exec(ctx, `UPDATE {views}.erasures SET subject_due_at = NULL WHERE user_id = $1`, user); err != nil {
		return fmt.Errorf("record that the data of user %s is erased: %w", user, err)
	}

	return nil
}
