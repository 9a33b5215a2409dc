//go:build integration || full

package keybackup_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// linesOf returns the text of all events in a backup.
func linesOf(t *testing.T, dir string) string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*", "*.jsonl.zst"))
	require.NoError(t, err)
	decoder, err := zstd.NewReader(nil)
	require.NoError(t, err)
	defer decoder.Close()

	var text []byte
	for _, path := range paths {
		text, err = decoder.DecodeAll(contentOf(t, path), text)
		require.NoError(t, err)
	}

	return string(text)
}

// newFilledSystem returns a system that is not running, with one key for Quirinal and one for Zenobia.
func newFilledSystem(t *testing.T) *system {
	t.Helper()
	s := newSystem(t, "hotel")
	s.run("restore", writeLines(t,
		line("guest/q", 1, &hotelv1.Registered{}, `{"name": "Quirinal"}`),
		line("guest/z", 1, &hotelv1.Registered{}, `{"name": "Zenobia"}`)))
	return s
}

// newPaths returns the paths for a backup's folder and its key file.
func newPaths(t *testing.T) (dir, keyFile string) {
	return filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "hotel.keys")
}

func TestBackupNeedsAKeyFileOutsideItsFolder(t *testing.T) {
	t.Parallel()
	s := newFilledSystem(t)
	dir := t.TempDir()
	link := filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Symlink(dir, link))

	for name, c := range map[string]struct {
		flags []string
		want  string
	}{
		"no flag":        {want: "add --key-file"},
		"both flags":     {[]string{"--key-file", link + ".keys", "--without-key-file"}, "either"},
		"inside":         {[]string{"--key-file", filepath.Join(dir, "new", "keys")}, "is inside the backup's folder"},
		"through a link": {[]string{"--key-file", filepath.Join(link, "keys")}, "is inside the backup's folder"},
	} {
		t.Run(name, func(t *testing.T) {
			s.assertFails(t, c.want, append([]string{"backup", dir}, c.flags...)...)
			written, err := os.ReadDir(dir)
			require.NoError(t, err)
			assert.Empty(t, written)
		})
	}

	t.Run("opting out is recorded in the backup", func(t *testing.T) {
		s.run("backup", dir, "--without-key-file")
		assert.Contains(t, s.run("backup", dir, "--verify"), "Not in this backup: the keys of personal data")
	})

	t.Run("a release without the part cannot take a backup", func(t *testing.T) {
		earlier := s.forBackup()
		earlier.Program.Feature("personaldata").Vault.KeyBackup = nil
		_, err := backup.Take(t.Context(), earlier, t.TempDir())
		assert.ErrorIs(t, err, event.ErrConfig)
		assert.ErrorContains(t, err, "use a release with personaldata.Part()")
	})
}

func TestKeyFileIsReplacedOnlyByItsSuccessor(t *testing.T) {
	t.Parallel()
	s := newFilledSystem(t)
	dir, keyFile := newPaths(t)
	s.wrappingKeys = "" // a backup needs none
	assert.Contains(t, s.run("backup", dir, "--key-file", keyFile), "has 2 live, 0 erased and 0 lost keys")

	// assertKept checks that a backup fails, and leaves the file at path as it was.
	assertKept := func(t *testing.T, from *system, dir, path, want string) {
		t.Helper()
		before := contentOf(t, path)
		from.assertFails(t, want, "backup", dir, "--key-file", path)
		assert.Equal(t, before, contentOf(t, path))
		assertOnlyFile(t, path)
	}

	t.Run("another kind of file", func(t *testing.T) {
		assertKept(t, s, dir, writeLines(t, wrappingKey("a", 1)), "is not a key file")
	})

	t.Run("a damaged file", func(t *testing.T) {
		damaged := copyOf(t, keyFile)
		require.NoError(t, os.WriteFile(damaged, append(contentOf(t, keyFile), "more"...), 0o600))
		assertKept(t, s, dir, damaged, "damaged")
	})

	t.Run("the file of a copy with the same prefix and keys", func(t *testing.T) {
		other := newSystem(t, "hotel")
		other.run("restore", dir, "--key-file", keyFile)
		assertKept(t, other, t.TempDir(), keyFile, "belongs to another system")
		other.assertFails(t, "belongs to another system", "personal-data", "import-keys", keyFile)
		other.run("personal-data", "import-keys", keyFile, "--other-system")
	})

	t.Run("another backup is running", func(t *testing.T) {
		reader, err := keystore.NewReader(t.Context(), pg.Database{URL: s.databaseURL}, s.names())
		require.NoError(t, err)
		defer reader.Close(t.Context())
		require.NoError(t, reader.WithSnapshot(t.Context(), func(keystore.Snapshot) error {
			assertKept(t, s, dir, keyFile, "another backup is saving the keys")
			return nil
		}))
	})

	s.exec(`CREATE TABLE complete AS TABLE KEYS`)
	for name, damage := range map[string]string{
		"the table lacks its first row": `DELETE FROM KEYS WHERE id = (SELECT id FROM KEYS ORDER BY id LIMIT 1)`,
		"the table is empty":            `DELETE FROM KEYS`,
		"the table has lost a key":      `UPDATE KEYS SET wrapped = NULL, wrapping_key = NULL WHERE subject = 'q'`,
	} {
		t.Run(name, func(t *testing.T) {
			s.exec(damage)
			assertKept(t, s, dir, keyFile, "personal-data import-keys "+keyFile)
			s.exec(`DELETE FROM KEYS; INSERT INTO KEYS TABLE complete`)
		})
	}

	t.Run("the table lacks a key of the events, and there is no file", func(t *testing.T) {
		s.exec(`DELETE FROM KEYS WHERE subject = 'q'`)
		_, newFile := newPaths(t)
		s.assertFails(t, "PostgreSQL lacks 1 of the keys that the events need, such as that of version 1 of guest/q",
			"backup", dir, "--key-file", newFile)
		assert.NoFileExists(t, newFile)
		s.exec(`DELETE FROM KEYS; INSERT INTO KEYS TABLE complete`)
	})

	t.Run("a backup without new events refreshes the file, and removes that of a killed backup", func(t *testing.T) {
		require.NoError(t, os.Rename(copyOf(t, keyFile), keyFile+".cqrsflow-unfinished"))
		s.exec(`UPDATE KEYS SET wrapped = NULL, wrapping_key = NULL, erased_at = now() WHERE subject = 'q'`)
		link := filepath.Join(t.TempDir(), "link")
		require.NoError(t, os.Symlink(keyFile, link))
		s.run("backup", dir, "--key-file", link)
		assert.Equal(t, []string{"guest/q q erased", "guest/z z live"}, states(rowsOf(t, keyFile)))
		assertOnlyFile(t, keyFile)
	})

	t.Run("an erased key does not come back", func(t *testing.T) {
		s.exec(`DELETE FROM KEYS; INSERT INTO KEYS TABLE complete`)
		s.run("backup", dir, "--key-file", keyFile)
		assert.Equal(t, []string{"guest/q q erased", "guest/z z live"}, states(rowsOf(t, keyFile)))
	})
}

func TestKeyFileDoesNotWaitForTheReadModel(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "hotel")
	s.run("restore", writeLines(t,
		line("guest/q", 1, &hotelv1.Registered{}, `{"name": "Quirinal"}`),
		line("guest/q", 2, &cqrsflowv1.Forgotten{}, `{"subject": "q", "subjectIsStream": true}`),
		line("guest/q", 3, &hotelv1.Registered{}, `{"name": "Zenobia"}`)))
	s.exec(`UPDATE KEYS SET erased_at = NULL, wrapping_key = 'a', wrapped = 'not destroyed yet' WHERE version = 1`)

	dir, keyFile := newPaths(t)
	s.run("backup", dir, "--without-key-file") // so the Forgotten event is in an earlier increment
	s.run("backup", dir, "--key-file", keyFile)
	assert.Equal(t, []string{"guest/q q erased", "guest/q q live"}, states(rowsOf(t, keyFile)))
	assert.Equal(t, []string{"Zenobia"}, s.readable(s.events(), rowsOf(t, keyFile)))
}

func TestVerify(t *testing.T) {
	t.Parallel()
	s := newFilledSystem(t)
	dir, keyFile := newPaths(t)
	s.run("backup", dir, "--key-file", keyFile)
	otherDir, otherFile := newPaths(t)
	newFilledSystem(t).run("backup", otherDir, "--key-file", otherFile)

	// verify has no server and no wrapping key.
	verify := func(flags ...string) (string, error) {
		args := append([]string{"backup", dir, "--verify"}, flags...)
		output, err := command(t, "hotel", nil, args...).CombinedOutput()
		return string(output), err
	}

	output, err := verify()
	assert.NoError(t, err)
	assert.Contains(t, output, "The keys of personal data were not checked")

	output, err = verify("--key-file", keyFile)
	assert.NoError(t, err)
	assert.Contains(t, output, "has 2 live, 0 erased and 0 lost keys")

	output, err = verify("--key-file", otherFile)
	assert.Error(t, err)
	assert.Contains(t, output, "lacks 2 of the keys that the events need")

	t.Run("the key file has no wrapping key", func(t *testing.T) {
		decoder, err := zstd.NewReader(nil)
		require.NoError(t, err)
		defer decoder.Close()
		text, err := decoder.DecodeAll(contentOf(t, keyFile), nil)
		require.NoError(t, err)
		assert.True(t, bytes.Contains(text, []byte(`"wrappingKeys":{"a":"`)), "no fingerprint in %s", text)
		assert.NotContains(t, string(text), strings.TrimPrefix(s.wrappingKeys, "a:"))
	})
}
