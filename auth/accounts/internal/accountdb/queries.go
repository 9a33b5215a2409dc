package accountdb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/session"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
)

// ByEmail returns the user with a normalised address. The row's Version is 0 if there is no such user.
func (s *Store) ByEmail(ctx context.Context, email string) (Row[*userv1.UserState], error) {
	return s.Users.queryFirst(ctx, "", "WHERE email = $1", email)
}

// UserFilter selects users. Its zero value selects all.
type UserFilter struct {
	// IDs selects the users with these IDs, unless it is nil.
	IDs []string
	// Text selects the user with this ID, and those whose name or e-mail address contains it, ignoring case. No index
	// serves this, so a text that few users match reads all of them.
	Text string
	// AfterID selects the users who registered before the user with this ID.
	AfterID string
}

// List returns at most limit of the selected users, newest first.
func (s *Store) List(ctx context.Context, filter UserFilter, limit int) ([]Row[*userv1.UserState], error) {
	where := "WHERE ($2 = '' OR id < $2)"
	args := []any{limit, filter.AfterID}
	if filter.IDs != nil {
		args = append(args, filter.IDs)
		where += fmt.Sprintf(" AND id = ANY ($%d)", len(args))
	}
	if filter.Text != "" {
		args = append(args, filter.Text)
		where += fmt.Sprintf(` AND (id = $%d OR strpos(email, lower($%[1]d)) > 0
			OR strpos(lower(state->>'name'), lower($%[1]d)) > 0)`, len(args))
	}

	// IDs start with a timestamp, so they sort by registration time.
	return s.Users.queryRows(ctx, where+" ORDER BY id DESC LIMIT $1", args...)
}

// ImportedHashes returns one of the imported password hashes for each combination of algorithm and parameters that is
// still in use. The keys identify the combinations.
func (s *Store) ImportedHashes(ctx context.Context) (map[string]string, error) {
	// The recursion reads one index entry for each combination, whereas DISTINCT would read one for each user.
	// ForEachRow returns the error of Query.
	rows, _ := s.pool.Query(ctx, `WITH RECURSIVE samples AS (
			SELECT ''::text AS cost, ''::text AS hash
			UNION ALL
			SELECT following.* FROM samples, LATERAL (
				SELECT imported_cost, state->>'credential' FROM {accounts}.users
				WHERE imported_cost > samples.cost ORDER BY imported_cost LIMIT 1) AS following)
		SELECT cost, hash FROM samples WHERE cost <> ''`)
	hashes := map[string]string{}
	var cost, hash string
	_, err := pgx.ForEachRow(rows, []any{&cost, &hash}, func() error {
		hashes[cost] = hash
		return nil
	})
	return hashes, classifyError(err)
}

// SessionsOf returns at most maxSessionsPerUser sessions of a user that have not ended, the latest first.
func (s *Store) SessionsOf(
	ctx context.Context,
	userID string,
	userState *userv1.UserState,
) ([]Row[*sessionv1.SessionState], error) {
	rows, err := s.Sessions.queryRows(ctx,
		`WHERE user_id = $1 AND state->>'status' = 'SESSION_STATUS_ACTIVE'
			AND (state->>'idleExpiresAt')::timestamptz > $2
		ORDER BY id DESC LIMIT $3`, userID, s.decisionTime(time.Now(), time.Time{}), maxSessionsPerUser)
	live := rows[:0]
	for _, row := range rows {
		if checkSessionValid(userState, row.ID, row.State, row.At) == nil {
			live = append(live, row)
		}
	}

	return live, err
}

// EndOtherSessions ends all sessions of a user except one, however many there are.
func (s *Store) EndOtherSessions(ctx context.Context, userID, keptSessionID string) error {
	actor, _ := ctx.Value(actorKey{}).(string)
	_, err := s.exec(ctx, `WITH ended AS (
			DELETE FROM {accounts}.sessions
			WHERE user_id = $1 AND id <> $2 AND state->>'status' = 'SESSION_STATUS_ACTIVE'
			RETURNING id, user_id)
		INSERT INTO {accounts}.audit (at, user_id, session_id, event, changed_by)
		SELECT clock_timestamp(), user_id, id, 'SessionRevoked', $3::text FROM ended`,
		userID, keptSessionID, actor)
	return classifyError(err)
}

// callerTimeout limits the queries of Caller and Roles, which every authenticated request waits for.
const callerTimeout = 5 * time.Second

// Caller returns the current states of a session and its user, with one query. If the session or the user is no longer
// valid, the error wraps event.ErrNotFound. If the database does not respond within five seconds, the error is
// context.DeadlineExceeded.
func (s *Store) Caller(
	ctx context.Context,
	userID, sessionID string,
) (*userv1.UserState, *sessionv1.SessionState, error) {
	ctx, cancel := context.WithTimeout(ctx, callerTimeout)
	defer cancel()

	// ForEachRow returns the error of Query.
	rows, _ := s.pool.Query(ctx,
		`SELECT u.state, s.state, clock_timestamp()
		FROM {accounts}.sessions s JOIN {accounts}.users u ON u.id = s.user_id
		WHERE s.id = $1 AND s.user_id = $2`, sessionID, userID)

	userState := &userv1.UserState{}
	sessionState := &sessionv1.SessionState{}
	var userJSON, sessionJSON []byte
	var now time.Time
	_, err := pgx.ForEachRow(rows, []any{&userJSON, &sessionJSON, &now}, func() error {
		if err := decodeState(userJSON, userState); err != nil {
			return err
		}

		return decodeState(sessionJSON, sessionState)
	})
	if err != nil {
		return userState, sessionState, classifyError(err)
	}

	if err := s.checkCaller(userID, userState, sessionID, sessionState, now); err != nil {
		return nil, nil, err
	}

	return userState, sessionState, nil
}

// checkCaller returns an error that wraps event.ErrNotFound if a session or its user is no longer valid, or if their
// states are empty because there was no row.
func (s *Store) checkCaller(
	userID string, userState *userv1.UserState, sessionID string, sessionState *sessionv1.SessionState, now time.Time,
) error {
	err := checkSessionValid(userState, sessionID, sessionState, s.decisionTime(now, time.Time{}))
	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		return fmt.Errorf("%w: user %s, session %s: %s", event.ErrNotFound, userID, sessionID, rejection.Code)
	}

	return classifyError(err)
}

// checkSessionValid rejects a session that has ended, either individually or together with all sessions of its user. It
// also rejects a session whose user is locked. Every field that it reads must be in accessRow.
func checkSessionValid(
	userState *userv1.UserState,
	sessionID string,
	sessionState *sessionv1.SessionState,
	now time.Time,
) error {
	sessionCommand := decider.CommandInfo{Stream: event.StreamID(sessionID), RecordedTime: now}
	if _, err := session.Aggregate.Decide(sessionCommand, sessionState, &sessionv1.CheckSession{}); err != nil {
		return err
	}

	userCommand := decider.CommandInfo{Stream: event.StreamID(sessionState.GetUser()), RecordedTime: now}
	if _, err := user.Aggregate.Decide(userCommand, userState, &userv1.CheckUser{}); err != nil {
		return err
	}

	endedAt := userState.GetSessionsEndedAt()
	if endedAt == nil || userState.GetSessionKept() == sessionID {
		return nil
	}

	if !sessionState.GetAuthenticatedAt().AsTime().After(endedAt.AsTime()) {
		return event.Reject(session.CodeRevoked, "all sessions of the user were ended")
	}

	return nil
}
