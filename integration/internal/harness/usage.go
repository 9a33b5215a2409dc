package harness

import (
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

// Usage contains the resources that a process has used since its start.
type Usage struct {
	CPU time.Duration
	// BytesRead counts the bytes from connections and from files. PeakMemory is the peak resident memory in bytes.
	BytesRead, PeakMemory uint64
}

// UsageOf returns the usage of a running process. It needs Linux.
func UsageOf(t testing.TB, pid int) Usage {
	t.Helper()
	process, err := procfs.NewProc(pid)
	require.NoError(t, err)
	stat, err := process.Stat()
	require.NoError(t, err)
	io, err := process.IO()
	require.NoError(t, err)
	status, err := process.NewStatus()
	require.NoError(t, err)
	return Usage{
		CPU:        time.Duration(stat.CPUTime() * float64(time.Second)),
		BytesRead:  io.RChar,
		PeakMemory: status.VmHWM,
	}
}
