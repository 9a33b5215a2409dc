package accountdb

import (
	"context"
	"time"
)

const (
	// maxSessionsPerUser is the number of sessions that a user keeps. Without a limit, a program that logs in for each
	// of its requests would add rows for as long as a session may be idle, which can be a year.
	maxSessionsPerUser = 1000
	// sessionAuditRetention is how long the audit table keeps the start and the end of a session. These rows expire
	// because users can cause an unlimited number of them. The start is also kept for as long as the session exists.
	sessionAuditRetention = 90 * 24 * time.Hour
)

// deleteEndedSessionsSQL deletes the sessions that were last changed before $1, and that checkSessionValid rejects at
// the time $2: they were revoked, have expired, or were ended together with all sessions of their user.
const deleteEndedSessionsSQL = `DELETE FROM {accounts}.sessions s USING {accounts}.users u
	WHERE u.id = s.user_id AND s.changed_at < $1 AND (
		s.state->>'status' = 'SESSION_STATUS_REVOKED'
		OR (s.state->>'idleExpiresAt')::timestamptz < $2
		OR ((s.state->>'authenticatedAt')::timestamptz < (u.state->>'sessionsEndedAt')::timestamptz
			AND s.id IS DISTINCT FROM u.state->>'sessionKept'))`

// endExcessSessionsSQL ends the least recently refreshed sessions of each user who has more than $1 at the time $2.
const endExcessSessionsSQL = `WITH ranked AS (
		SELECT id, row_number() OVER (PARTITION BY user_id ORDER BY changed_at DESC, id DESC) AS recency
		FROM {accounts}.sessions
		WHERE user_id IN (SELECT user_id FROM {accounts}.sessions GROUP BY user_id HAVING count(*) > $1)
			AND state->>'status' = 'SESSION_STATUS_ACTIVE' AND (state->>'idleExpiresAt')::timestamptz > $2),
	ended AS (
		DELETE FROM {accounts}.sessions WHERE id IN (SELECT id FROM ranked WHERE recency > $1) RETURNING id, user_id)
	INSERT INTO {accounts}.audit (at, user_id, session_id, event, changed_by)
	SELECT $2, user_id, id, 'SessionRevoked', '' FROM ended`

// deleteSessionAuditSQL deletes the audit rows from before $1 whose sessions no longer exist.
const deleteSessionAuditSQL = `DELETE FROM {accounts}.audit a
	WHERE session_id IS NOT NULL AND at < $1 AND NOT EXISTS (SELECT FROM {accounts}.sessions WHERE id = a.session_id)`

// pruneSessions deletes sessions that have ended, sessions beyond maxSessionsPerUser, and old audit rows of sessions.
// Deleting a revoked session is safe, because a token without a session is rejected.
func (s *Store) pruneSessions(ctx context.Context, now time.Time) error {
	if _, err := s.exec(ctx, deleteEndedSessionsSQL, now.Add(-staleRowRetention), now); err != nil {
		return err
	}

	if _, err := s.exec(ctx, endExcessSessionsSQL, maxSessionsPerUser, now); err != nil {
		return err
	}

	_, err := s.exec(ctx, deleteSessionAuditSQL, now.Add(-sessionAuditRetention))
	return err
}
