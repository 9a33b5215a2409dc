//go:build integration || full

package backup

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

// withAccounts returns the saga with a feature whose accounts file contains only its origin.
func withAccounts(isEmpty *bool) []cqrsflow.Part {
	accounts := &program.AccountsBackup{
		Log:     "purse",
		IsEmpty: func(context.Context, *config.Settings) (bool, error) { return *isEmpty, nil },
		Save: func(
			_ context.Context, _ *config.Settings, path string, origin program.AccountsOrigin,
		) (*program.AccountsFile, error) {
			return &program.AccountsFile{Path: path}, writeOrigin(path, origin)
		},
		Verify: func(_ *config.Settings, path string) (*program.AccountsFile, error) {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}

			file := &program.AccountsFile{Path: path}
			return file, json.Unmarshal(text, &file.Origin)
		},
	}
	feature := program.Feature{Name: "users", Recovery: program.RecoveryHooks{AccountsBackup: accounts}}
	return append(saga.Parts(false), program.FeaturePart(feature))
}

func writeOrigin(path string, origin program.AccountsOrigin) error {
	text, err := json.Marshal(origin)
	if err != nil {
		return err
	}

	return os.WriteFile(path, text, 0o600)
}

func TestABackupNeedsItsAccountsFile(t *testing.T) {
	t.Parallel()
	isEmpty := true
	live := newFixture(t, 1, withAccounts(&isEmpty))
	live.startProcessor(t.TempDir())
	target := newFixture(t, 1, withAccounts(&isEmpty))
	dir := filepath.Join(t.TempDir(), "shop")
	path := dir + accountsSuffix
	assertRefused := func(text string) {
		t.Helper()
		_, err := VerifyAccounts(live.System, dir, true)
		live.assertError(err, event.ErrCorrupt, text)
		target.assertRestoreFails(Options{Path: dir}, event.ErrCorrupt, text)
		target.assertRestoreFails(Options{Path: dir, Increment: 1}, event.ErrCorrupt, text)
	}

	live.take(dir)
	_, err := VerifyAccounts(live.System, dir, true)
	require.NoError(t, err, "a system without accounts needs no file")

	isEmpty = false
	live.take(dir)
	assertRefused("is missing")
	_, err = VerifyAccounts(live.System, dir, false)
	require.ErrorContains(t, err, "is missing", "without the keys")

	_, err = SaveAccounts(t.Context(), live.System, dir)
	require.NoError(t, err)
	saved, err := VerifyAccounts(live.System, dir, true)
	require.NoError(t, err)
	origin := saved.Origin

	live.must(writeOrigin(path, program.AccountsOrigin{TopicID: origin.TopicID, Taken: origin.Taken.Add(time.Hour)}))
	_, err = VerifyAccounts(live.System, dir, true)
	require.NoError(t, err, "the file of a later backup")

	live.must(writeOrigin(path, program.AccountsOrigin{TopicID: origin.TopicID, Taken: origin.Taken.Add(-time.Second)}))
	assertRefused("is older than")

	live.must(writeOrigin(path, program.AccountsOrigin{}))
	assertRefused("is older than")

	live.must(writeOrigin(path, program.AccountsOrigin{TopicID: "0a", Taken: origin.Taken}))
	assertRefused("another system")

	live.must(os.Truncate(path, 0))
	assertRefused("is empty")

	target.Accounts.Without = true
	target.restore(Options{Path: dir})
}

func TestWhichBackupsHaveAnAccountsFile(t *testing.T) {
	users := []*partitionState{{Log: "user"}, {Log: "user", Partition: 1, NextEvent: 1}}
	noUsers := []*partitionState{{Log: "order", NextEvent: 1}, {Log: "user"}}
	// The texts are those of the releases. That of 0.1.0 continues with the name of a page.
	of010 := []string{"users' accounts in PostgreSQL, and the keys of the configuration"}
	of020 := []string{"the accounts file and the keys of the configuration, which are kept separately " +
		"(docs/guides/backup.md#user-accounts)"}
	saved := &manifest{Partitions: noUsers, Omissions: of020, HasAccountsFile: new(true)}
	empty := &manifest{Partitions: users, Omissions: of020, HasAccountsFile: new(false)}
	leftOut := &manifest{Partitions: users, Omissions: []string{"the user accounts (--without-accounts)"}}

	for name, test := range map[string]struct {
		manifests []*manifest
		want      bool
	}{
		"0.1.0":                       {[]*manifest{{Partitions: users, Omissions: of010}}, false},
		"0.2.0 with users":            {[]*manifest{{Partitions: users, Omissions: of020}}, true},
		"0.2.0 without users":         {[]*manifest{{Partitions: noUsers, Omissions: of020}}, false},
		"users without events":        {[]*manifest{saved}, true},
		"users that are to stay lost": {[]*manifest{saved, empty}, false},
		"always left out":             {[]*manifest{leftOut}, false},
		"left out of the last":        {[]*manifest{saved, leftOut}, true},
	} {
		assert.Equal(t, test.want, lastWithAccounts(test.manifests, "user") != nil, name)
	}
}

func TestAnAccountsFileOf020HasNoOrigin(t *testing.T) {
	increment := &manifest{Taken: time.Now(), Partitions: []*partitionState{{Log: "user", TopicID: "0a"}}}
	assert.NoError(t, increment.checkAccountsOrigin(&program.AccountsFile{}, "user"))
}
