package password

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// Params determine the cost of a hash. They are stored with each hash, so they can be raised at any time.
type Params struct {
	// Time is the number of passes over the memory.
	Time uint32
	// Memory is in KiB.
	Memory uint32
	// Threads is argon2's degree of parallelism.
	Threads uint8
}

// Default is the minimum that OWASP recommends, and is used unless configured otherwise: 19 MiB, two passes, one
// thread. A hash takes about 30 ms of one core.
var Default = Params{Time: 2, Memory: 19 << 10, Threads: 1}

// The maximum cost of a stored hash. A damaged or malicious hash must not use all memory or run for minutes.
const (
	maxTime    = 64
	maxMemory  = 1 << 20 // KiB: 1 GiB
	maxThreads = 64
)

// Check reports parameters that are weaker than Default or unreasonably high. Its error wraps event.ErrConfig.
func (p Params) Check() error {
	if p.Time < Default.Time || p.Memory < Default.Memory || p.Threads < Default.Threads || !p.withinBounds() {
		return fmt.Errorf("%w: argon2id with t=%d, m=%d KiB, p=%d: t must be %d to %d, m %d to %d KiB, p %d to %d",
			event.ErrConfig,
			p.Time, p.Memory, p.Threads, Default.Time, maxTime, Default.Memory, maxMemory, Default.Threads, maxThreads)
	}

	return nil
}

// withinBounds reports whether argon2 accepts the parameters, and whether they are at most the maximum cost.
func (p Params) withinBounds() bool {
	const minMemoryPerThread = 8 // KiB, required by argon2
	validTime := p.Time >= 1 && p.Time <= maxTime
	validThreads := p.Threads >= 1 && p.Threads <= maxThreads
	validMemory := p.Memory >= minMemoryPerThread*uint32(p.Threads) && p.Memory <= maxMemory
	return validTime && validThreads && validMemory
}
