package keyfile_test

import (
	"errors"
	"iter"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keyfile"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
)

var (
	recorded = time.Date(2020, 1, 2, 3, 4, 5, 6000, time.UTC)
	header   = keyfile.Header{
		Prefix:       "hotel",
		TopicIDs:     []string{"01"},
		Taken:        recorded,
		Fingerprints: map[string][]byte{"a": {1}},
	}
	address = event.Address{Tenant: "acme", Aggregate: "guest", Stream: "g"}
	rows    = []keystore.Row{
		{ID: [16]byte{1}, Address: address, Version: 1, Subject: "live", WrappingKey: "a", Wrapped: []byte{7}},
		{ID: [16]byte{2}, Address: address, Version: 2, Subject: "erased", RecordedTime: recorded, ErasedAt: recorded},
		{ID: [16]byte{3}, Address: address, Version: 3, Subject: "lost"},
		{ID: [16]byte{4}, Address: address, Subject: "searched", ErasedAt: recorded, ReadableIn: []string{}},
	}
)

// sequence returns the rows, followed by an error unless that is nil.
func sequence(rows []keystore.Row, err error) iter.Seq2[keystore.Row, error] {
	return func(yield func(keystore.Row, error) bool) {
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}

		if err != nil {
			yield(keystore.Row{}, err)
		}
	}
}

func write(t *testing.T) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "keys")
	require.NoError(t, keyfile.Replace(path, header, sequence(rows, nil)))
	return path
}

func read(path string) (_ keyfile.Header, all []keystore.Row, err error) {
	file, err := keyfile.Open(path)
	if err != nil {
		return keyfile.Header{}, nil, err
	}
	defer file.Close()

	for row, err := range file.Rows {
		if err != nil {
			return file.Header, nil, err
		}

		all = append(all, row)
	}

	return file.Header, all, nil
}

func TestFailedReplaceKeepsTheOldFile(t *testing.T) {
	path := write(t)
	broken := errors.New("broken")
	require.ErrorIs(t, keyfile.Replace(path, keyfile.Header{}, sequence(rows[:1], broken)), broken)

	gotHeader, gotRows, err := read(path)
	require.NoError(t, err)
	assert.Equal(t, header, gotHeader)
	assert.Equal(t, rows, gotRows)

	entries, err := os.ReadDir(filepath.Dir(path))
	require.NoError(t, err)
	assert.Len(t, entries, 2, "the key file and .gitignore")

	ignored, err := os.ReadFile(filepath.Join(filepath.Dir(path), ".gitignore"))
	require.NoError(t, err)
	assert.Contains(t, string(ignored), "/"+filepath.Base(path)+"\n")
}

func TestEveryTruncationIsDetected(t *testing.T) {
	path := write(t)
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	for size := range len(content) {
		require.NoError(t, os.WriteFile(path, content[:size], 0o600))
		_, _, err := read(path)
		require.Error(t, err, "with %d of %d bytes", size, len(content))
	}
}

func TestEditsAreDetected(t *testing.T) {
	path := write(t)
	compressed, err := os.ReadFile(path)
	require.NoError(t, err)
	decoder, err := zstd.NewReader(nil)
	require.NoError(t, err)
	defer decoder.Close()
	content, err := decoder.DecodeAll(compressed, nil)
	require.NoError(t, err)
	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)

	lines := strings.SplitAfter(string(content), "\n")
	for name, c := range map[string]struct {
		old, new string
		want     error
	}{
		"a changed subject":     {`"lost"`, `"list"`, event.ErrCorrupt},
		"a changed header":      {`"hotel"`, `"motel"`, event.ErrCorrupt},
		"a missing line":        {lines[2], "", event.ErrCorrupt},
		"a repeated line":       {lines[2], lines[2] + lines[2], event.ErrCorrupt},
		"no checksum":           {lines[4], "", event.ErrCorrupt},
		"a line after the end":  {lines[4], lines[4] + lines[3], event.ErrCorrupt},
		"a later format":        {`"format":1`, `"format":2`, event.ErrConfig},
		"another kind of lines": {lines[0], "", event.ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			edited := strings.Replace(string(content), c.old, c.new, 1)
			require.NoError(t, os.WriteFile(path, encoder.EncodeAll([]byte(edited), nil), 0o600))
			_, _, err := read(path)
			assert.ErrorIs(t, err, c.want)
		})
	}
}
