package accountfile_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountfile"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

var (
	keys   = secret.Generate("a")
	origin = accountfile.Origin{TopicID: "0a", Taken: time.Date(2026, 1, 31, 9, 0, 0, 0, time.UTC)}
)

// usersOf returns a source with one batch for each ID.
func usersOf(ids ...string) accountfile.Source {
	return func(visit func(accountdb.Batch) error) (err error) {
		for _, id := range ids {
			err = errors.Join(err, visit(accountdb.Batch{Users: []accountdb.SavedUser{{ID: id}}}))
		}

		return err
	}
}

func readIDs(path string, keys secret.Keys) (ids []string, _ error) {
	for batch, err := range accountfile.Read(path, keys) {
		if err != nil {
			return nil, err
		}

		for _, user := range batch.Users {
			ids = append(ids, user.ID)
		}
	}

	return ids, nil
}

func TestOnlyACompleteFileIsAccepted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accounts")
	writeLines := func() []string {
		require.NoError(t, accountfile.Replace(path, keys, origin, usersOf("ada", "bob")))
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return slices.Collect(strings.Lines(string(text)))
	}
	older, lines := writeLines(), writeLines()
	ids, err := readIDs(path, keys)
	require.NoError(t, err)
	require.Equal(t, []string{"ada", "bob"}, ids)

	_, err = readIDs(path, secret.Generate("a"))
	require.ErrorContains(t, err, "a key that is not in identity.keys")

	for name, damaged := range map[string][]string{
		"empty":                 nil,
		"without its end":       lines[:3],
		"without a line":        {lines[0], lines[2], lines[3]},
		"a line of another run": {lines[0], lines[1], older[2], lines[3]},
		"a part of a line":      {lines[0], lines[1], lines[2], lines[3][:40]},
	} {
		require.NoError(t, os.WriteFile(path, []byte(strings.Join(damaged, "")), 0o600))
		_, err := readIDs(path, keys)
		assert.ErrorIs(t, err, event.ErrCorrupt, name)
	}
}

func TestAFailedRunKeepsTheOldFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accounts")
	require.NoError(t, accountfile.Replace(path, keys, origin, usersOf("ada")))

	err := accountfile.Replace(path, keys, origin, func(visit func(accountdb.Batch) error) error {
		return errors.Join(usersOf("bob")(visit), event.ErrUnavailable)
	})
	require.ErrorIs(t, err, event.ErrUnavailable)

	ids, err := readIDs(path, keys)
	require.NoError(t, err)
	assert.Equal(t, []string{"ada"}, ids)
	assert.NoFileExists(t, path+".cqrsflow-unfinished")
}

func TestAFileHasItsOrigin(t *testing.T) {
	path := filepath.Join(t.TempDir(), "accounts")
	for _, want := range []accountfile.Origin{origin, {}} {
		require.NoError(t, accountfile.Replace(path, keys, want, usersOf("ada", "bob")))
		got, users, err := accountfile.Describe(path, keys)
		require.NoError(t, err)
		assert.Equal(t, want, got)
		assert.EqualValues(t, 2, users)
	}
}
