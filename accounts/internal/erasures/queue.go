package erasures

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

const (
	// pollInterval is the pause while no user is due. maxFailurePause limits the pause after repeated failures.
	pollInterval    = time.Second
	maxFailurePause = time.Minute
	// lease is how long one process has for a user. If the process fails or dies, the user is then due again.
	lease = time.Minute
)

// Queue erases the personal data that erased users have in the application's streams. Its entries are the rows of the
// projection, which come from the log. So no user is missed after a crash, or after the database was restored. Several
// processes can run the queue at the same time.
type Queue struct {
	DB pgschema.DB
	// Erase erases the subject with a user's ID. It can be called more than once for a user.
	Erase func(ctx context.Context, subject string) error
	Log   *slog.Logger
}

// Run returns when ctx has ended.
func (q Queue) Run(ctx context.Context) {
	failures := 0
	for ctx.Err() == nil {
		found, err := q.eraseNext(ctx)
		if err != nil && ctx.Err() == nil {
			q.Log.Warn("cannot erase the personal data of an erased user; trying again later", "error", err)
			_ = backoff.Wait(ctx, pollInterval, maxFailurePause, failures) // the loop notices the end of ctx
			failures++
			continue
		}

		failures = 0
		if !found {
			_ = backoff.Sleep(ctx, pollInterval)
		}
	}
}

// eraseNext erases the user who has been due for the longest time, and reports whether there was such a user.
func (q Queue) eraseNext(ctx context.Context) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, lease)
	defer cancel()

	var user string
	err = q.DB.QueryRow(ctx, `
		UPDATE {views}.erasures SET subject_due_at = now() + $1::interval
		WHERE user_id = (
			SELECT user_id FROM {views}.erasures WHERE subject_due_at <= now()
			ORDER BY subject_due_at LIMIT 1 FOR UPDATE SKIP LOCKED)
		RETURNING user_id`, lease).Scan(&user)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("find the next user: %w", err)
	}

	if err := q.Erase(ctx, user); err != nil {
		return true, fmt.Errorf("user %s: %w", user, err)
	}

	if _, err := q.DB.Exec(ctx, `UPDATE {views}.erasures SET subject_due_at = NULL WHERE user_id = $1`, user); err != nil {
		return true, fmt.Errorf("record that the data of user %s is erased: %w", user, err)
	}

	return true, nil
}
