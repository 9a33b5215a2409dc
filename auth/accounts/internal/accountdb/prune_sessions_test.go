package accountdb_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
)

const day = 24 * time.Hour

// startLongSession starts a session that lasts a year, and may be idle for 200 days.
func startLongSession(t *testing.T, store *accountdb.Store, user, id string, now time.Time) {
	t.Helper()
	command := start(user)
	command.AuthenticatedAt = timestamppb.New(now)
	command.Lifetime = durationpb.New(365 * day)
	command.Idle = durationpb.New(200 * day)
	_, err := store.Sessions.Do(t.Context(), id, command)
	require.NoError(t, err)
}

func queryStrings(t *testing.T, pool *pgxpool.Pool, query string) []string {
	t.Helper()
	rows, _ := pool.Query(t.Context(), query) // CollectRows returns the error.
	values, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(t, err)
	return values
}

// An idle session and the record of its login stay until the session ends. An ended session does not wait for its
// expiry.
func TestPruneKeepsOnlyValidSessions(t *testing.T) {
	t.Parallel()
	const (
		sessions = "SELECT id FROM cqrsflow_accounts.sessions"
		audited  = "SELECT session_id FROM cqrsflow_accounts.audit WHERE session_id IS NOT NULL"
	)
	now := time.Now()
	store, pool := openStore(t, func() time.Time { return now })
	for _, user := range []string{"ada", "bob"} {
		_, err := store.Users.Do(t.Context(), user, register(user+"@example.org"))
		require.NoError(t, err)
	}

	startLongSession(t, store, "ada", "idle", now)
	startLongSession(t, store, "ada", "revoked", now)
	_, err := store.Sessions.Do(t.Context(), "revoked", &sessionv1.RevokeSession{Reason: "logout"})
	require.NoError(t, err)

	startLongSession(t, store, "bob", "ended-with-all", now)
	startLongSession(t, store, "bob", "kept", now)
	_, err = pool.Exec(t.Context(), `UPDATE cqrsflow_accounts.users
		SET state = state || jsonb_build_object('sessionsEndedAt', $1::text, 'sessionKept', 'kept') WHERE id = 'bob'`,
		now.Add(time.Minute).Format(time.RFC3339))
	require.NoError(t, err)
	now = now.Add(time.Hour)
	startLongSession(t, store, "bob", "later", now)

	now = now.Add(199 * day)
	require.NoError(t, store.Prune(t.Context()))
	assert.ElementsMatch(t, []string{"idle", "kept", "later"}, queryStrings(t, pool, sessions))
	assert.ElementsMatch(t, []string{"idle", "kept", "later"}, queryStrings(t, pool, audited))

	now = now.Add(2 * day)
	require.NoError(t, store.Prune(t.Context()))
	assert.Empty(t, queryStrings(t, pool, sessions))
	assert.Empty(t, queryStrings(t, pool, audited))
}

// A user keeps the 1,000 sessions that were refreshed last, however early they have started.
func TestPruneLimitsTheSessionsOfAUser(t *testing.T) {
	t.Parallel()
	now := time.Now()
	store, pool := openStore(t, func() time.Time { return now })
	for _, user := range []string{"ada", "bob"} {
		_, err := store.Users.Do(t.Context(), user, register(user+"@example.org"))
		require.NoError(t, err)
		startLongSession(t, store, user, user, now)
	}

	_, err := pool.Exec(t.Context(), `INSERT INTO cqrsflow_accounts.sessions (id, version, changed_at, state)
		SELECT 'bob-' || n, 1, changed_at + n * interval '1 second', state
		FROM cqrsflow_accounts.sessions, generate_series(1, 1001) n WHERE id = 'bob'`)
	require.NoError(t, err)
	now = now.Add(time.Hour)
	_, err = store.Sessions.Do(t.Context(), "bob", &sessionv1.RefreshSession{Rotation: &sessionv1.Rotation{
		Presented:           start("bob").GetToken(),
		Successor:           make([]byte, 32),
		SuccessorCiphertext: []byte("sealed"),
	}})
	require.NoError(t, err)

	require.NoError(t, store.Prune(t.Context()))
	assert.Equal(t, []string{"ada 1", "bob 1000"}, queryStrings(t, pool,
		"SELECT user_id || ' ' || count(*) FROM cqrsflow_accounts.sessions GROUP BY user_id ORDER BY user_id"))
	assert.ElementsMatch(t, []string{"bob-1", "bob-2"}, queryStrings(t, pool,
		"SELECT session_id FROM cqrsflow_accounts.audit WHERE event = 'SessionRevoked'"))
}
