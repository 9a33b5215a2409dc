package processor

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// fillableDisk is a file system that can run out of space.
type fillableDisk struct {
	vfs.FS
	isFull atomic.Bool
}

func (d *fillableDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if d.isFull.Load() {
		return nil, syscall.ENOSPC
	}

	return d.FS.Create(name, category)
}

func (d *fillableDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	usage := vfs.DiskUsage{TotalBytes: 1 << 30}
	if !d.isFull.Load() {
		usage.AvailBytes = usage.TotalBytes
	}

	return usage, nil
}

// awaitLeft waits until a processor has no partitions, for the given reason.
func awaitLeft(t *testing.T, p *Processor, reason error) {
	t.Helper()
	poll.Until(t, "the processor has left the group", func() bool {
		partitions, joined, err := p.Status()
		return len(partitions) == 0 && !joined && errors.Is(err, reason)
	})
}

func TestFullDiskMovesThePartitions(t *testing.T) {
	l := newTestEnv(t, 4)
	var logged logtest.Lines
	full, err := NewProcessor(l.config(func(c *Config) {
		c.Workers = 2
		c.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	}))
	require.NoError(t, err)
	disk := &fillableDisk{FS: vfs.Default}
	disk.isFull.Store(true)
	full.stores.FS = disk
	l.run(full)
	awaitLeft(t, full, syscall.ENOSPC)

	_, stopOther := l.startProcessor(func(c *Config) {
		c.Instance = "other"
		c.Dir = t.TempDir()
	})
	publisher := l.publisher()
	l.do(publisher, command("s1", "deposit"), amount(1))
	stopOther()
	require.Equal(t, 1, strings.Count(logged.String(), "\n"), "want exactly one error, got %s", logged.String())

	disk.isFull.Store(false)
	require.EqualValues(t, 2, l.do(publisher, command("s1", "deposit"), amount(1)).Version)
}

func TestDiskSpace(t *testing.T) {
	l := newTestEnv(t, 1)
	p, _ := l.startProcessor()
	free, size, err := p.DiskSpace()
	require.NoError(t, err)
	require.Positive(t, free)
	require.Less(t, free, size)
}

func TestIsolatedProcessorLeavesAndReturns(t *testing.T) {
	l := newTestEnv(t, 2)
	var isolated lifecycle.Switch
	p, _ := l.startProcessor(func(c *Config) { c.Isolated = &isolated })
	publisher := l.publisher()
	l.do(publisher, command("s1", "deposit"), amount(1))

	cutOff := errors.New("cut off")
	isolated.Set(cutOff)
	awaitLeft(t, p, cutOff)

	isolated.Set(nil)
	require.EqualValues(t, 2, l.do(publisher, command("s1", "deposit"), amount(1)).Version)
}
