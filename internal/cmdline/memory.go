package cmdline

import (
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// gcPercent is how much garbage may accumulate, as a percentage of the memory in use. With Go's default of 100, a busy
// command processor decides about 10% fewer commands per second.
const gcPercent = 200

// limitMemory configures the garbage collector for a process that runs only cqrsflow. GOGC and GOMEMLIMIT take
// precedence.
func limitMemory() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}

	_, _ = memlimit.Set(memlimit.WithRatio(heapRatio)) // Outside a container, there is no limit to apply.
}
