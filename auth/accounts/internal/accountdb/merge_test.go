package accountdb_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
)

func do(t *testing.T, s *accountdb.Store, id string, command proto.Message) {
	t.Helper()
	_, err := s.Users.Do(t.Context(), id, command)
	must(t, err)
}

func stateOf(t *testing.T, s *accountdb.Store, id string) *userv1.UserState {
	t.Helper()
	row, err := s.Users.Get(t.Context(), id)
	must(t, err)
	return row.State
}

func export(t *testing.T, s *accountdb.Store) (batches []accountdb.Batch) {
	must(t, s.Export(t.Context(), func(batch accountdb.Batch) error {
		batches = append(batches, batch)
		return nil
	}))
	return batches
}

func merge(
	t *testing.T, s *accountdb.Store, batches []accountdb.Batch, logged map[string]accountdb.LoggedUser,
) accountdb.Merged {
	merged, err := s.Merge(t.Context(), func(yield func(accountdb.Batch, error) bool) {
		for _, batch := range batches {
			if !yield(batch, nil) {
				return
			}
		}
	}, logged)
	must(t, err)
	return merged
}

func TestMergeIntoAnEmptyDatabase(t *testing.T) {
	t.Parallel()
	former, _ := openStore(t, nil)
	for _, id := range []string{"same", "unlogged", "demoted", "erased-before", "erased-after"} {
		do(t, former, id, register(id+"@example.org"))
	}

	do(t, former, "erased-before", &userv1.ForgetUser{})
	do(t, former, "demoted", &userv1.SetRoles{Roles: []string{"admin"}})
	do(t, former, "same", &userv1.RequestPasswordReset{Token: make([]byte, 32), ValidFor: durationpb.New(time.Hour)})
	must(t, former.SkipImport(t.Context(), "line", "same"))
	customer := []string{"customer"}
	logged := map[string]accountdb.LoggedUser{
		"same":          {Version: 1, Roles: customer},
		"demoted":       {Version: time.Now().Add(time.Hour).UnixMicro(), Roles: customer},
		"erased-before": {Version: 1, Roles: customer},
		"erased-after":  {ErasedAt: time.Now()},
	}

	s, _ := openStore(t, nil)
	assert.Equal(t, accountdb.Merged{Restored: 3, Erased: 1}, merge(t, s, export(t, former), logged))
	assert.Equal(t, accountdb.Merged{Kept: 3, Erased: 1}, merge(t, s, export(t, former), logged), "a repetition")

	assert.Equal(t, "$argon2id$", stateOf(t, s, "same").GetCredential())
	assert.Empty(t, stateOf(t, s, "same").GetPasswordResets(), "the link may have been used")
	assert.Equal(t, customer, stateOf(t, s, "demoted").GetRoles())
	assert.Empty(t, stateOf(t, s, "erased-after").GetEmail())
	for _, id := range []string{"erased-before", "erased-after"} {
		_, err := s.ErasedAt(t.Context(), id)
		assert.NoError(t, err, "an import must recognize %s", id)
	}

	imported, err := s.UserOfImport(t.Context(), "line")
	must(t, err)
	assert.Equal(t, "same", imported)

	pending, err := s.Pending(t.Context(), "")
	must(t, err)
	isErased := map[string]bool{}
	for _, change := range pending {
		isErased[change.User] = change.Erased
	}

	assert.Equal(t, map[string]bool{"unlogged": false, "erased-before": true}, isErased, "what the log lacks")
}

func TestMergeIntoADatabaseWithUsers(t *testing.T) {
	t.Parallel()
	s, _ := openStore(t, nil)
	former, _ := openStore(t, nil)
	for _, id := range []string{"newer", "older", "erased-here", "erased-there"} {
		do(t, former, id, register(id+"@example.org"))
		do(t, s, id, register(id+"@example.org"))
	}

	do(t, former, "older", &userv1.RenameUser{Name: "In the backup"})
	do(t, former, "erased-there", &userv1.ForgetUser{})
	do(t, former, "displaced", register("taken@example.org"))
	do(t, s, "newer", &userv1.RenameUser{Name: "In the database"})
	do(t, s, "erased-here", &userv1.ForgetUser{})
	do(t, s, "newcomer", register("taken@example.org"))
	_, err := s.Sessions.Do(t.Context(), "s-1", start("newer"))
	must(t, err)

	want := accountdb.Merged{Restored: 1, Kept: 1, Erased: 1, Displaced: []string{"displaced"}}
	assert.Equal(t, want, merge(t, s, export(t, former), nil))
	assert.Equal(t, "In the backup", stateOf(t, s, "older").GetName())
	assert.Equal(t, "In the database", stateOf(t, s, "newer").GetName())
	assert.Empty(t, stateOf(t, s, "erased-here").GetEmail())
	assert.Empty(t, stateOf(t, s, "erased-there").GetEmail())

	session, err := s.Sessions.Get(t.Context(), "s-1")
	must(t, err)
	assert.Zero(t, session.Version, "the session still exists")
}

// A backup does not migrate, so it can find the tables of an earlier release, or none.
func TestExportReadsTheTablesThatExist(t *testing.T) {
	t.Parallel()
	const users = 1201
	s, pool := openStore(t, nil)
	_, err := pool.Exec(t.Context(), fmt.Sprintf(`DROP TABLE cqrsflow_accounts.skipped_imports;
		INSERT INTO cqrsflow_accounts.users (id, version, changed_at, state)
		SELECT i, 1, now(), jsonb_build_object('email', i) FROM generate_series(1, %d) i`, users))
	must(t, err)

	exported := map[string]bool{}
	for _, batch := range export(t, s) {
		for _, user := range batch.Users {
			exported[user.ID] = true
		}
	}

	require.Len(t, exported, users)
	_, err = pool.Exec(t.Context(), "DROP SCHEMA cqrsflow_accounts CASCADE")
	must(t, err)
	assert.Empty(t, export(t, s))
	lost, err := s.CountLost(t.Context(), []accountdb.SavedUser{{ID: "1"}})
	must(t, err)
	assert.Equal(t, 1, lost)
}
