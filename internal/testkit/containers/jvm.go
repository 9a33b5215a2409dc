package containers

import (
	"flag"

	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// jvmSpec returns the spec of a server in Java. Only the slow suites and benchmarks keep the optimizing compiler.
func jvmSpec(base dockerserver.Spec) *spec {
	bench := flag.Lookup("test.bench")
	benchmarking := bench != nil && bench.Value.String() != ""
	if testmode.Full || benchmarking {
		return &spec{Spec: base}
	}

	return &spec{Spec: base.ShortLived()}
}
