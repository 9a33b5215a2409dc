package store

import (
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

// diskFullAfter returns a file system on which only some operations that need space succeed.
func diskFullAfter(operations int64) vfs.FS {
	var count atomic.Int64
	return errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		needsSpace := op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpFileWrite || op.Kind == errorfs.OpFileSyncData
		if needsSpace && count.Add(1) > operations {
			return fmt.Errorf("write %s: %w", op.Path, syscall.ENOSPC)
		}

		return nil
	}))
}

// writeNotes opens a store, and writes a counter to the disk several times. It returns the last value that Sync has
// confirmed, or 0.
func writeNotes(t *testing.T, pool *Pool, dir string) (confirmed int) {
	s, err := pool.Open(dir)
	require.NoError(t, err)
	for value := 1; value <= 4; value++ {
		require.NoError(t, s.SetNote(testNote, []byte(strconv.Itoa(value))))
		if err := s.Sync(); !errors.Is(err, syscall.ENOSPC) {
			require.NoError(t, err)
			confirmed = value
		}
	}

	require.NoError(t, s.Close())
	return confirmed
}

const testNote = Note('~')

// The disk fills at each operation in turn: while the store is opened, flushed, compacted and closed.
func TestFullDiskLeavesAUsableStore(t *testing.T) {
	t.Parallel()
	for operations, reports := int64(0), int64(1); reports > 0; operations++ {
		dir := t.TempDir()
		var logged logtest.Lines
		var reported atomic.Int64
		pool := newPool(t, time.Hour)
		pool.log = pebbleLog{slog.New(slog.NewTextHandler(&logged, nil))}
		pool.FS = diskFullAfter(operations)
		pool.OnDiskFull = func(error) { reported.Add(1) }

		confirmed := writeNotes(t, pool, dir)
		reports = reported.Load()
		require.LessOrEqual(t, reports, int64(1), "after %d operations", operations)
		require.True(t, reports == 1 || confirmed == 4, "a full disk was not reported after %d operations", operations)
		require.Empty(t, logged.String(), "after %d operations", operations)

		pool.FS = vfs.Default
		reopened, err := pool.Open(dir)
		require.NoError(t, err, "after %d operations", operations)
		note, _, err := reopened.Note(testNote)
		require.NoError(t, errors.Join(err, reopened.Close()))
		value, _ := strconv.Atoi(string(note)) // 0 without a note
		require.GreaterOrEqual(t, value, confirmed, "after %d operations", operations)
	}
}
