package spill

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	MemoryEntries = 200
	m.Run()
}

func filledMap(t *testing.T, keys int) *Map[int] {
	var m Map[int]
	t.Cleanup(m.Close)
	for key := range keys {
		m.Set(key, Value{int64(key)})
	}

	return &m
}

func TestAMapReturnsTheLatestValues(t *testing.T) {
	m := filledMap(t, 0)
	model := map[int]Value{}
	for step := range int64(100_000) {
		key := rand.IntN(40_000)
		want, wantFound := model[key]
		got, found := m.Get(key)
		require.Equal(t, wantFound, found)
		require.Equal(t, want, got)

		model[key] = Value{step, -step}
		m.Set(key, model[key])
	}

	require.NoError(t, m.Err())
}

func TestALargeMap(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	m := filledMap(t, 250*MemoryEntries)

	require.Less(t, len(m.recent), MemoryEntries, "entries in memory")
	require.LessOrEqual(t, len(m.tables), 4, "open files")
	names, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, names, "a crash would leave these files behind")
}

func TestFailuresOfFilesAreReported(t *testing.T) {
	t.Run("in a lookup", func(t *testing.T) {
		m := filledMap(t, MemoryEntries)
		m.tables[0].file.Discard()
		m.Get(0)
		require.ErrorIs(t, m.Err(), os.ErrClosed)
	})
	t.Run("in a merge", func(t *testing.T) {
		m := filledMap(t, 2*MemoryEntries-1)
		m.tables[0].file.Discard()
		m.Set(-1, Value{})
		require.ErrorIs(t, m.Err(), os.ErrClosed)
	})
	t.Run("without a temporary folder", func(t *testing.T) {
		t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
		require.NoError(t, filledMap(t, MemoryEntries-1).Err())
		require.ErrorContains(t, filledMap(t, MemoryEntries).Err(), "TMPDIR")
	})
}
