//go:build !unix

package bench

import "time"

// processCPU returns 0, because the CPU time is unavailable on this platform.
func processCPU() time.Duration { return 0 }

// peakMemory returns 0, because the peak resident memory is unavailable on this platform.
func peakMemory() int64 { return 0 }
