//go:build integration || full

package cli

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	samplesPassword   = "seven lamps over the quay"
	clerk, erasedUser = "clerk@example.com", "customer@example.com"
)

// startDevWithUsers starts dev, and waits for its sample users.
func startDevWithUsers(t *testing.T, dir string, more ...string) *running {
	t.Helper()
	passwordFile := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(passwordFile, []byte(samplesPassword), 0o600))
	d := startDev(t, dir, append(more, "--dev-password-file", passwordFile)...)
	d.await("Sample users")
	return d
}

// logIn returns the access token of a sample user, or "" if the login fails.
func (r *running) logIn(email string) string {
	resp := r.send(http.MethodPost, "/v1/auth/login", `{"email":"`+email+`","password":"`+samplesPassword+`"}`, "")
	defer resp.Body.Close()
	var tokens struct{ AccessToken string }
	require.NoError(r.t, json.NewDecoder(resp.Body).Decode(&tokens))
	return tokens.AccessToken
}

// userOf returns the ID of an access token's user, or "" if the token is not accepted.
func (r *running) userOf(token string) string {
	resp := r.send(http.MethodGet, "/v1/me", "", token)
	defer resp.Body.Close()
	var me struct{ ID string }
	require.NoError(r.t, json.NewDecoder(resp.Body).Decode(&me))
	return me.ID
}

func (r *running) connect() *pgx.Conn {
	conn, err := pgx.Connect(r.t.Context(), r.file().Postgres)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = conn.Close(r.t.Context()) })
	return conn
}

func TestBackupSavesTheAccounts(t *testing.T) {
	t.Parallel()
	d := startDevWithUsers(t, t.TempDir())
	db := d.connect()
	session := d.logIn(clerk)
	clerkID := d.userOf(session)
	require.NotEmpty(t, clerkID)
	dir := filepath.Join(t.TempDir(), "shop")
	file, olderFile := dir+".accounts", dir+".older"

	require.Contains(t, d.client(0, "backup", dir), "shop.accounts has 4 users.")
	older, err := os.ReadFile(file)
	require.NoError(t, err)
	assert.NotContains(t, string(older), "example.com")
	require.NoError(t, os.WriteFile(olderFile, older, 0o600))

	d.client(0, "user", "forget", erasedUser, "--yes")
	require.Contains(t, d.client(0, "backup", dir), "shop.accounts has 3 users.")

	dev := d.file()
	servers := []string{
		"CQRSFLOW_KAFKA_BROKERS=" + dev.Kafka, "CQRSFLOW_POSTGRES_URL=" + dev.Postgres, "CQRSFLOW_REPLICATION=1",
		"CQRSFLOW_PARTITIONS=1", "CQRSFLOW_BY=on-call",
	}
	keysFile := filepath.Join(d.dir, datadir.Secrets, "identity-keys")
	withKeys := append([]string{"CQRSFLOW_IDENTITY_KEYS_FILE=" + keysFile}, servers...)
	expect := func(t *testing.T, wantCode int, want string, environ []string, args ...string) {
		t.Helper()
		code, out, errs := runCLI(t, "", environ, args...)
		assert.Equal(t, wantCode, code, "%s%s", out, errs)
		assert.Contains(t, out+errs, want)
	}

	t.Run("the file stays outside the folder, and needs the keys", func(t *testing.T) {
		expect(t, 1, "is inside the backup's folder", withKeys,
			"backup", dir, "--accounts-file", filepath.Join(dir, "accounts"))
		expect(t, 1, "the events are saved, but not the user accounts", servers, "backup", dir)
		expect(t, 1, "is older than the increment", nil, "backup", dir, "--verify", "--identity-keys-file", keysFile)
		expect(t, 0, "has 3 users", withKeys, "backup", dir)
		expect(t, 0, "No accounts file was decrypted", nil, "backup", dir, "--verify")
		expect(t, 0, "No accounts file was decrypted", nil, "backup", dir, "--verify", "--accounts-file", file)
		expect(t, 0, "has 3 users", nil, "backup", dir, "--verify", "--identity-keys-file", keysFile)
		expect(t, 1, "needs identity.keys", servers, "restore", dir, "--prefix", "keyless")
	})

	t.Run("a restore of an earlier increment repeats the later erasure", func(t *testing.T) {
		expect(t, 0, "User accounts: 3 restored", withKeys, "restore", dir, "--increment", "1", "--prefix", "earlier")
		var erasures int
		const query = "SELECT count(*) FROM earlier_accounts.outbox WHERE erased"
		require.NoError(t, db.QueryRow(t.Context(), query).Scan(&erasures))
		assert.Equal(t, 1, erasures)
	})

	t.Run("a backup without its file fails, unless the accounts are left out", func(t *testing.T) {
		alone := filepath.Join(t.TempDir(), "alone")
		require.NoError(t, os.CopyFS(alone, os.DirFS(dir)))
		const missing = "alone.accounts is missing"
		expect(t, 1, missing, nil, "backup", alone, "--verify")
		expect(t, 1, missing, withKeys, "backup", alone, "--verify")
		expect(t, 1, missing, withKeys, "restore", alone, "--prefix", "alone")

		expect(t, 0, "INCREMENT", nil, "backup", alone, "--verify", "--without-accounts")
		expect(t, 0, "nobody can log in", servers, "restore", alone, "--prefix", "alone", "--without-accounts")
	})

	t.Run("after a loss, the file is kept, and an older one brings back no erased user", func(t *testing.T) {
		_, err := db.Exec(t.Context(), "TRUNCATE cqrsflow_accounts.users, cqrsflow_accounts.audit CASCADE")
		require.NoError(t, err)
		expect(t, 1, "PostgreSQL lacks 3 of the users", withKeys, "backup", dir)

		assert.Contains(t, d.client(0, "user", "restore", olderFile), "3 restored, 0 already in PostgreSQL, 1 erased")
		assert.Empty(t, d.logIn(erasedUser))
		assert.Empty(t, d.userOf(session))
		assert.Equal(t, clerkID, d.userOf(d.logIn(clerk)))
	})

	t.Run("a stopped dev is saved, and another dev has its users", func(t *testing.T) {
		d.stop()
		d.wait()
		require.Contains(t, d.client(0, "backup", dir), "shop.accounts has 3 users.")

		restored := startDevWithUsers(t, t.TempDir(),
			"--restore", dir, "--accounts-file", file, "--identity-keys-file", keysFile)
		assert.Equal(t, clerkID, restored.userOf(restored.logIn(clerk)))
	})
}

// A snapshot of the database has sessions that may have ended since. Only Kafka can tell that it was restored.
func TestARestoredSnapshotEndsAllSessions(t *testing.T) {
	t.Parallel()
	d := startDevWithUsers(t, t.TempDir())
	session := d.logIn(clerk)
	require.NotEmpty(t, d.userOf(session))

	_, err := d.connect().Exec(t.Context(), `UPDATE cqrsflow_meta.identity
		SET renewed_at = now() - interval '1 hour', settled_at = now() - interval '2 hours'`)
	require.NoError(t, err)

	poll.Within(t, time.Minute, "the session has ended", func() bool { return d.userOf(session) == "" })
}
