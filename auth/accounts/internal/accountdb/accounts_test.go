package accountdb_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// migrated has the tables that the tests begin with.
var migrated pgtest.Template

func openStore(t *testing.T, clock func() time.Time) (*accountdb.Store, *pgxpool.Pool) {
	t.Helper()
	url := migrated.URL(t, func(url string) error {
		return accountdb.Migrate(t.Context(), pg.Database{URL: url}, "")
	})
	cfg, err := accountdb.PoolConfig(pg.Database{URL: url})
	must(t, err)
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	must(t, err)
	t.Cleanup(pool.Close)
	return accountdb.New(pool, "", clock), pool
}

func register(email string) *userv1.RegisterUser {
	return &userv1.RegisterUser{Email: email, Name: "Ada", Credential: "$argon2id$", Roles: []string{"customer"}}
}

func start(user string) *sessionv1.StartSession {
	return &sessionv1.StartSession{
		User:            user,
		Methods:         []string{"password"},
		AuthenticatedAt: timestamppb.Now(),
		Token:           make([]byte, 32),
		Lifetime:        durationpb.New(time.Hour),
		Idle:            durationpb.New(time.Hour),
	}
}

func rejectionCode(err error) string {
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		return r.Code
	}

	return ""
}

// Commands that arrive in parallel are decided one after the other, also those that find no row yet.
func TestCommandsOnOneRowWait(t *testing.T) {
	t.Parallel()
	s, _ := openStore(t, nil)
	var all sync.WaitGroup
	errs := make([]error, 40)
	for i := range errs {
		all.Go(func() {
			begin := &sourcev1.BeginAttempt{Attempt: fmt.Sprint("a-", i), Target: fmt.Appendf(nil, "%32d", i)}
			_, errs[i] = s.Sources.Do(t.Context(), "source", begin)
		})
	}

	all.Wait()
	begun := 0
	for _, err := range errs {
		switch {
		case err == nil:
			begun++
		case rejectionCode(err) != "too_many_attempts":
			t.Errorf("BeginAttempt: got %v, want nil or too_many_attempts", err)
		}
	}

	row, err := s.Sources.Get(t.Context(), "source")
	require.NoError(t, err)
	assert.EqualValues(t, begun, row.Version)
	assert.Len(t, row.State.GetAttempts(), begun)
	assert.NotZero(t, begun, "attempts that have begun")
	assert.NotEqual(t, len(errs), begun, "attempts that have begun")
}

// A command that waits for a locked row soon fails with ErrUnavailable, and changes nothing.
func TestLockedRowTimesOut(t *testing.T) {
	t.Parallel()
	s, pool := openStore(t, nil)
	_, err := s.Users.Do(t.Context(), "u-1", register("ada@example.org"))
	must(t, err)
	tx, err := pool.Begin(t.Context())
	must(t, err)
	_, err = tx.Exec(t.Context(), "SELECT FROM cqrsflow_accounts.users WHERE id = 'u-1' FOR UPDATE")
	must(t, err)
	if _, err := s.Users.Do(t.Context(), "u-1", &userv1.LockUser{Reason: "lost"}); !errors.Is(err,
		event.ErrUnavailable) {
		t.Errorf("command on a locked row: got %v, want ErrUnavailable", err)
	}

	must(t, tx.Rollback(t.Context()))
	row, err := s.Users.Do(t.Context(), "u-1", &userv1.RenameUser{Name: "Ada King"})
	require.NoError(t, err)
	assert.Equal(t, userv1.UserStatus_USER_STATUS_ACTIVE, row.State.GetStatus())
	assert.EqualValues(t, 2, row.Version)
}

// The time of a decision is read while the row is locked, and is never earlier than the time of the previous decision.
// Otherwise a clock that goes back, as on a new primary, would lift delays and revive sessions.
func TestTimeDoesNotGoBack(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	s, pool := openStore(t, func() time.Time { return now })
	first, err := s.Users.Do(t.Context(), "u-1", register("ada@example.org"))
	must(t, err)
	now = now.Add(-time.Hour)
	second, err := s.Users.Do(t.Context(), "u-1", &userv1.LockUser{Reason: "lost"})
	if err != nil || !second.At.Equal(first.At) || !second.State.GetSince().AsTime().Equal(first.At) {
		t.Errorf("after %v came %v, %v", first.At, second.At, err)
	}

	// With the server's clock, a command that waited for the lock is decided at a time after the wait.
	s = accountdb.New(pool, "", nil)
	tx, err := pool.Begin(t.Context())
	must(t, err)
	_, err = tx.Exec(t.Context(), "SELECT FROM cqrsflow_accounts.users FOR UPDATE")
	must(t, err)
	at := make(chan time.Time)
	go func() {
		row, _ := s.Users.Do(t.Context(), "u-1", &userv1.UnlockUser{})
		at <- row.At
	}()
	for waiting := false; !waiting; {
		must(t, pool.QueryRow(t.Context(),
			"SELECT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = "+
				"'Lock')").Scan(&waiting))
	}

	var released time.Time
	must(t, tx.QueryRow(t.Context(), "SELECT clock_timestamp()").Scan(&released))
	must(t, tx.Rollback(t.Context()))
	if got := <-at; got.Before(released) {
		t.Errorf("decided at %v, although the row was locked until %v", got, released)
	}
}

// An address belongs to one user at a time. After an erasure, it is free, and nothing is left of the user but their ID.
func TestAddressesAreUnique(t *testing.T) {
	t.Parallel()
	s, pool := openStore(t, nil)
	var all sync.WaitGroup
	errs := make([]error, 8)
	for i := range errs {
		all.Go(func() {
			_, errs[i] = s.Users.Do(t.Context(), "u-"+string(rune('a'+i)), register("ada@example.org"))
		})
	}

	all.Wait()
	if n := len(slices.DeleteFunc(errs, func(err error) bool {
		return rejectionCode(err) == accountdb.CodeEmailTaken
	})); n != 1 {
		t.Fatalf("%d users have the address", n)
	}

	row, err := s.ByEmail(t.Context(), "ada@example.org")
	must(t, err)
	_, err = s.Sessions.Do(t.Context(), "s-1", start(row.ID))
	must(t, err)
	if _, err := s.Roles(t.Context(), row.ID, "s-1"); err != nil {
		t.Error(err)
	}

	_, err = s.Users.Do(t.Context(), row.ID, &userv1.ForgetUser{})
	must(t, err)
	if _, err := s.Roles(t.Context(), row.ID, "s-1"); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("the session of an erased user: %v", err)
	}

	if _, err := s.Sessions.Do(t.Context(), "s-2", start(row.ID)); rejectionCode(err) != "user_not_found" {
		t.Errorf("a new session of an erased user: %v", err)
	}

	if at, err := s.ErasedAt(t.Context(), row.ID); err != nil || at.IsZero() {
		t.Errorf("erased at %v, %v", at, err)
	}

	var left string
	must(t, pool.QueryRow(t.Context(),
		"SELECT concat((SELECT jsonb_agg(a) FROM cqrsflow_accounts.audit a), (SELECT jsonb_agg(o) FROM "+
			"cqrsflow_accounts.outbox o), (SELECT jsonb_agg(s) FROM cqrsflow_accounts.sessions s))").Scan(&left))
	assert.Contains(t, left, row.ID)
	assert.NotContains(t, left, "Ada")
	assert.NotContains(t, left, "example.org")

	_, err = s.Users.Do(t.Context(), "u-next", register("ada@example.org"))
	must(t, err)
}

// The audit records who changed what. It omits password guesses, because anybody can cause them. Only the latest roles
// of each user are pending for Kafka, and marking a change as sent does not affect a later change.
func TestAuditAndPendingChanges(t *testing.T) {
	t.Parallel()
	s, pool := openStore(t, nil)
	var row accountdb.Row[*userv1.UserState]
	for _, command := range []proto.Message{
		register("ada@example.org"),
		&userv1.BeginAttempt{Attempt: "a", Factor: "password"},
		&userv1.CompleteAttempt{Attempt: "a", Factor: "password", CredentialVersion: 1, Result: "failed"},
		&userv1.SetRoles{Roles: []string{"clerk"}},
	} {
		var err error
		row, err = s.Users.Do(accountdb.WithActor(t.Context(), "operator"), "u-1", command)
		must(t, err)
	}

	rows, _ := pool.Query(t.Context(), "SELECT changed_by || ' ' || event FROM cqrsflow_accounts.audit ORDER BY at")
	audit, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if want := []string{"operator UserRegistered", "operator RolesSet"}; err != nil || !slices.Equal(audit, want) {
		t.Errorf("the audit has %q, %v, want %q", audit, err, want)
	}

	pending, err := s.Pending(t.Context(), "")
	require.NoError(t, err)
	require.Len(t, pending, 1)
	require.Equal(t, "u-1", pending[0].User)
	require.Equal(t, 4+row.At.UnixMicro(), pending[0].Version)
	require.Equal(t, []string{"clerk"}, pending[0].Roles)

	row, err = s.Users.Do(t.Context(), "u-1", &userv1.SetRoles{})
	must(t, err)
	must(t, s.MarkSent(t.Context(), pending[0]))
	pending, err = s.Pending(t.Context(), "u-1")
	require.NoError(t, err)
	require.Len(t, pending, 1)
	require.Equal(t, 5+row.At.UnixMicro(), pending[0].Version)

	must(t, s.MarkSent(t.Context(), pending[0]))
	if pending, err = s.Pending(t.Context(), ""); err != nil || len(pending) != 0 {
		t.Errorf("pending changes: got %+v, %v; want none", pending, err)
	}
}

// Sources and expired sessions are deleted a day after their last change, and sessions in the audit after 90 days.
// Users stay.
func TestPruneDeletesOldRows(t *testing.T) {
	t.Parallel()
	now := time.Now()
	s, pool := openStore(t, func() time.Time { return now })
	_, err := s.Users.Do(t.Context(), "u-1", register("ada@example.org"))
	must(t, err)
	_, err = s.Sessions.Do(t.Context(), "s-1", start("u-1"))
	must(t, err)
	_, err = s.Sources.Do(t.Context(), "source", &sourcev1.BeginAttempt{Attempt: "a", Target: make([]byte, 32)})
	must(t, err)
	count := func() (n int) {
		must(t, pool.QueryRow(t.Context(),
			"SELECT (SELECT count(*) FROM cqrsflow_accounts.users) + (SELECT count(*) FROM "+
				"cqrsflow_accounts.sessions) + (SELECT count(*) FROM cqrsflow_accounts.sources)").Scan(&n))
		return n
	}
	now = now.Add(23 * time.Hour)
	must(t, s.Prune(t.Context()))
	if n := count(); n != 3 {
		t.Errorf("%d rows are left after 23 hours", n)
	}

	now = now.Add(2 * time.Hour)
	must(t, s.Prune(t.Context()))
	if n := count(); n != 1 {
		t.Errorf("%d rows are left after 25 hours", n)
	}

	for _, want := range []string{"SessionStarted UserRegistered", "UserRegistered"} {
		var audit string
		must(t, pool.QueryRow(t.Context(),
			"SELECT string_agg(event, ' ' ORDER BY event) FROM cqrsflow_accounts.audit").Scan(&audit))
		if audit != want {
			t.Errorf("the audit has %s, want %s", audit, want)
		}

		now = now.Add(90 * 24 * time.Hour)
		must(t, s.Prune(t.Context()))
	}
}

// A program may log in very often. The list of its sessions is limited, and one call ends all other sessions.
func TestManySessions(t *testing.T) {
	t.Parallel()
	s, pool := openStore(t, nil)
	_, err := s.Users.Do(t.Context(), "u-1", register("ada@example.org"))
	must(t, err)
	_, err = s.Sessions.Do(t.Context(), "s-1", start("u-1"))
	must(t, err)
	_, err = pool.Exec(t.Context(), `INSERT INTO cqrsflow_accounts.sessions (id, version, changed_at, state)
		SELECT 's-1-' || n, 1, changed_at, state FROM cqrsflow_accounts.sessions, generate_series(1, 1500) n`)
	must(t, err)
	u, err := s.Users.Get(t.Context(), "u-1")
	must(t, err)
	if rows, err := s.SessionsOf(t.Context(), "u-1", u.State); err != nil || len(rows) != 1000 {
		t.Errorf("%d sessions are listed, %v", len(rows), err)
	}

	must(t, s.EndOtherSessions(accountdb.WithActor(t.Context(), "u-1"), "u-1", "s-1"))
	left, err := s.SessionsOf(t.Context(), "u-1", u.State)
	require.NoError(t, err)
	require.Len(t, left, 1)
	assert.EqualValues(t, "s-1", left[0].ID)

	if _, err := s.Roles(t.Context(), "u-1", "s-1-7"); !errors.Is(err, event.ErrNotFound) {
		t.Errorf("a session that was ended: %v", err)
	}

	var audited int
	must(t, pool.QueryRow(t.Context(),
		"SELECT count(*) FROM cqrsflow_accounts.audit WHERE event = 'SessionRevoked' AND user_id = 'u-1' AND "+
			"changed_by = 'u-1'").Scan(&audited))
	if audited != 1500 {
		t.Errorf("the audit has the end of %d sessions", audited)
	}
}

// If the server accepts connections but never responds, a request fails within seconds instead of hanging.
func TestSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, err := accountdb.PoolConfig(pg.Database{
			URL: "postgres://nobody@127.0.0.1/none?sslmode=disable&connect_timeout=60",
		})
		must(t, err)
		cfg.ConnConfig.DialFunc = func(context.Context, string, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, nil
		}
		pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
		must(t, err)
		defer pool.Close()
		began := time.Now()
		if _, err := accountdb.New(pool, "", nil).Roles(t.Context(), "u-1",
			"s-1"); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > 5*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// The pool has 16 connections unless the URL sets another size, and connecting times out after five seconds.
func TestPoolConfig(t *testing.T) {
	for url, want := range map[string]int32{
		"postgres://127.0.0.1/d":                  16,
		"postgres://127.0.0.1/d?pool_max_conns=3": 3,
	} {
		cfg, err := accountdb.PoolConfig(pg.Database{URL: url})
		if err != nil || cfg.MaxConns != want || cfg.ConnConfig.ConnectTimeout != 5*time.Second {
			t.Errorf("%s: %d connections, want %d, %v", url, cfg.MaxConns, want, err)
		}
	}
}

// Rows that an earlier version has written can be read: fields keep their names, and unknown ones are ignored.
func TestRowsOfEarlierVersionsAreReadable(t *testing.T) {
	t.Parallel()
	s, pool := openStore(t, nil)
	const ada = `{"status": "USER_STATUS_ACTIVE", "email": "ada@example.org", "name": "Ada", "roles": ["clerk"], "mfaRequired": true, "registeredAt": "2026-05-01T12:00:00Z",
		"credential": "$argon2id$", "credentialVersion": "3", "totp": {"seed": "k.x", "active": true, "lastStep": "58"}, "recoveryCodes": ["AAEC"],
		"password": {"failures": 2}, "devices": [{"device": "AAEC", "label": "Firefox"}], "sessionKept": "s-1", "later": 1}`
	_, err := pool.Exec(t.Context(),
		"INSERT INTO cqrsflow_accounts.users (id, version, changed_at, state) VALUES ('u-1', 7, now(), $1)", ada)
	must(t, err)
	row, err := s.Users.Get(t.Context(), "u-1")
	want := &userv1.UserState{
		Status:            userv1.UserStatus_USER_STATUS_ACTIVE,
		Email:             "ada@example.org",
		Name:              "Ada",
		Roles:             []string{"clerk"},
		MfaRequired:       true,
		RegisteredAt:      timestamppb.New(time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)),
		Credential:        "$argon2id$",
		CredentialVersion: 3,
		Totp:              &userv1.Totp{Seed: "k.x", Active: true, LastStep: 58},
		RecoveryCodes:     [][]byte{{0, 1, 2}},
		Password:          &userv1.Guard{Failures: 2},
		Devices:           []*userv1.Device{{Device: []byte{0, 1, 2}, Label: "Firefox"}},
		SessionKept:       "s-1",
	}
	require.NoError(t, err)
	assert.EqualValues(t, 7, row.Version)
	assert.True(t, proto.Equal(row.State, want), "got the state %v, want the stored fields", row.State)
}
