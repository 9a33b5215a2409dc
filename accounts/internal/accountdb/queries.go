package accountdb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/session"
	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	sessionv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/session/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// ByEmail returns the user with a normalised address. The Version is 0 if there is none.
func (s *Store) ByEmail(ctx context.Context, email string) (Row[*userv1.UserState], error) {
	return s.Users.queryFirst(ctx, "", "WHERE email = $1", email)
}

// List returns at most limit users, the latest first. If after is not empty, they are those who registered before that
// user.
func (s *Store) List(ctx context.Context, limit int, after string) ([]Row[*userv1.UserState], error) {
	// IDs begin with the time
	return s.Users.queryRows(ctx, "WHERE $1 = '' OR id < $1 ORDER BY id DESC LIMIT $2", after, limit)
}

// SessionsOf returns at most 1,000 sessions of a user that have not ended, the latest first.
func (s *Store) SessionsOf(
	ctx context.Context,
	id string,
	u *userv1.UserState,
) ([]Row[*sessionv1.SessionState], error) {
	rows, err := s.Sessions.queryRows(ctx,
		`WHERE user_id = $1 AND state->>'status' = 'SESSION_STATUS_ACTIVE' AND (state->>'idleExpiresAt')::timestamptz > $2
		ORDER BY id DESC LIMIT 1000`, id, s.decisionTime(time.Now(), time.Time{}))
	live := rows[:0]
	for _, row := range rows {
		if checkSessionValid(u, row.ID, row.State, row.At) == nil {
			live = append(live, row)
		}
	}

	return live, err
}

// EndOtherSessions ends all sessions of a user except one, however many there are.
func (s *Store) EndOtherSessions(ctx context.Context, id, except string) error {
	by, _ := ctx.Value(actorKey{}).(string)
	_, err := s.exec(ctx, `WITH ended AS (
			DELETE FROM {accounts}.sessions WHERE user_id = $1 AND id <> $2 AND state->>'status' = 'SESSION_STATUS_ACTIVE' RETURNING id, user_id)
		INSERT INTO {accounts}.audit (at, user_id, session_id, event, changed_by) SELECT clock_timestamp(), user_id, id, 'SessionRevoked', $3::text FROM ended`,
		id, except, by)
	return classifyError(err)
}

// callerTimeout is how long the database may take to answer Caller, for which every request waits.
const callerTimeout = 5 * time.Second

// Caller returns the current states of a session and its user, with one query. If either does not count any more, the
// error wraps event.ErrNotFound. If the database does not answer within five seconds, it is context.DeadlineExceeded.
func (s *Store) Caller(ctx context.Context, id, in string) (*userv1.UserState, *sessionv1.SessionState, error) {
	ctx, cancel := context.WithTimeout(ctx, callerTimeout)
	defer cancel()
	u := &userv1.UserState{}
	state := &sessionv1.SessionState{}
	var now time.Time
	rows, _ := s.pool.Query(ctx,
		`SELECT u.state, s.state, clock_timestamp() FROM {accounts}.sessions s JOIN {accounts}.users u ON u.id = s.user_id
		WHERE s.id = $1 AND s.user_id = $2`, in, id) // ForEachRow returns its error
	var ofUser, ofSession []byte
	_, err := pgx.ForEachRow(rows, []any{&ofUser, &ofSession, &now}, func() error {
		if err := decodeState(ofUser, u); err != nil {
			return err
		}

		return decodeState(ofSession, state)
	})
	if err == nil {
		err = checkSessionValid(u, in, state, s.decisionTime(now, time.Time{}))
	}

	if r, ok := errors.AsType[*event.Rejection](err); ok {
		return nil, nil, fmt.Errorf("%w: user %s, session %s: %s", event.ErrNotFound, id, in, r.Code)
	}

	return u, state, classifyError(err)
}

// Roles returns the current roles of a user in a session. If either does not count any more, the error wraps
// event.ErrNotFound.
func (s *Store) Roles(ctx context.Context, id, in string) ([]string, error) {
	u, _, err := s.Caller(ctx, id, in)
	return u.GetRoles(), err
}

// checkSessionValid rejects a session that has ended, by itself or with all sessions of its user, or whose user is
// locked.
func checkSessionValid(u *userv1.UserState, id string, s *sessionv1.SessionState, now time.Time) error {
	if _, err := session.Aggregate.Decide(decider.Command{
		Stream:       event.StreamID(id),
		RecordedTime: now,
	}, s, &sessionv1.CheckSession{}); err != nil {
		return err
	}

	if _, err := user.Aggregate.Decide(decider.Command{
		Stream:       event.StreamID(s.GetUser()),
		RecordedTime: now,
	}, u, &userv1.CheckUser{}); err != nil {
		return err
	}

	if u.GetSessionsEndedAt() != nil && u.GetSessionKept() != id &&
		!s.GetAuthenticatedAt().AsTime().After(u.GetSessionsEndedAt().AsTime()) {
		return event.Reject(session.CodeRevoked, "all sessions of the user were ended")
	}

	return nil
}
