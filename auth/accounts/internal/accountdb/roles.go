package accountdb

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/types/known/timestamppb"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
)

// selectAccessSQL reads an accessRow. It leaves out the other fields of the two states, because decoding them would
// take longer than a simple query does.
const selectAccessSQL = `SELECT
		coalesce(u.state->>'status', ''), coalesce(u.state->>'roles', '[]'),
		coalesce(u.state->>'sessionsEndedAt', ''), coalesce(u.state->>'sessionKept', ''),
		coalesce(s.state->>'status', ''), coalesce(s.state->>'authenticatedAt', ''),
		coalesce(s.state->>'expiresAt', ''), coalesce(s.state->>'idleExpiresAt', ''),
		clock_timestamp()
	FROM {accounts}.sessions s JOIN {accounts}.users u ON u.id = s.user_id
	WHERE s.id = $1 AND s.user_id = $2`

// accessRow contains the roles of a user, and every field that checkSessionValid reads, as they are stored in JSON.
// Times stay texts, because PostgreSQL would round them to microseconds. A new rule about valid sessions must add its
// fields here, and a case to TestRolesAgreesWithCaller.
type accessRow struct {
	userStatus, roles, sessionsEndedAt, sessionKept          string
	sessionStatus, authenticatedAt, expiresAt, idleExpiresAt string
}

// Roles returns the current roles of a session's user. Every request with an access token calls it, and it always asks
// the database, so that a revocation by any process takes effect at once. It fails like Caller.
func (s *Store) Roles(ctx context.Context, userID, sessionID string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, callerTimeout)
	defer cancel()

	var row accessRow
	var now time.Time
	err := s.pool.Pool.QueryRow(ctx, s.selectAccess, sessionID, userID).Scan(
		&row.userStatus, &row.roles, &row.sessionsEndedAt, &row.sessionKept,
		&row.sessionStatus, &row.authenticatedAt, &row.expiresAt, &row.idleExpiresAt, &now)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, s.checkCaller(userID, &userv1.UserState{}, sessionID, &sessionv1.SessionState{}, now)
	}
	if err != nil {
		return nil, classifyError(err)
	}

	userState, sessionState, err := row.decode(userID)
	if err != nil {
		return nil, fmt.Errorf("%w: the row of an account: %w", event.ErrUndecodable, err)
	}

	if err := s.checkCaller(userID, userState, sessionID, sessionState, now); err != nil {
		return nil, err
	}

	return userState.GetRoles(), nil
}

// decode returns states that have only the fields of the row. An unknown status becomes that of a missing row.
func (r *accessRow) decode(userID string) (*userv1.UserState, *sessionv1.SessionState, error) {
	userState := &userv1.UserState{
		Status:      userv1.UserStatus(userv1.UserStatus_value[r.userStatus]),
		SessionKept: r.sessionKept,
	}
	sessionState := &sessionv1.SessionState{
		Status: sessionv1.SessionStatus(sessionv1.SessionStatus_value[r.sessionStatus]),
		User:   userID,
	}
	err := errors.Join(
		json.Unmarshal([]byte(r.roles), &userState.Roles),
		decodeTime(r.sessionsEndedAt, &userState.SessionsEndedAt),
		decodeTime(r.authenticatedAt, &sessionState.AuthenticatedAt),
		decodeTime(r.expiresAt, &sessionState.ExpiresAt),
		decodeTime(r.idleExpiresAt, &sessionState.IdleExpiresAt))
	return userState, sessionState, err
}

// decodeTime sets a field of a state, unless the text is empty.
func decodeTime(text string, field **timestamppb.Timestamp) error {
	if text == "" {
		return nil
	}

	parsed, err := time.Parse(time.RFC3339Nano, text)
	*field = timestamppb.New(parsed)
	return err
}
