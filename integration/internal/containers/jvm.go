package containers

import (
	"flag"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// jitOptions returns JVM options, with a leading space, that turn off the optimizing compiler. A server that lives for
// a minute spends more CPU time in that compiler than it saves. The slow suites and benchmarks keep it.
func jitOptions() string {
	bench := flag.Lookup("test.bench")
	benchmarking := bench != nil && bench.Value.String() != ""
	if testmode.Full || benchmarking {
		return ""
	}

	return " -XX:TieredStopAtLevel=1"
}
