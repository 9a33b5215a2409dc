package cli

import (
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// garbage is how much garbage may accumulate, as a percentage of the memory in use. With Go's default of 100, a busy
// processor decides a tenth fewer commands.
const garbage = 200

// limitMemory configures the garbage collector for a program that has the process to itself. GOGC and GOMEMLIMIT take
// precedence. In a container with a memory limit, it keeps the heap below 60 % of that. The rest is for what it does
// not count, such as mapped files, and for bursts.
func limitMemory() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(garbage)
	}

	_, _ = memlimit.Set(memlimit.WithRatio(0.6)) // it fails where there are no containers
}
