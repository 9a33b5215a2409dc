//go:build !unix

package bench

import "time"

// processCPU returns 0, because the CPU time is unavailable on this platform.
func processCPU() time.Duration { return 0 }
