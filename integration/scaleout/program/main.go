// Command program has one aggregate, whose decisions take a millisecond of CPU time each.
package main

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/decider"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

var wallets = decider.New[*schoolv1.Wallet]("wallet", decider.NoCreationEvent(),
	decider.Handle(func(_ decider.CommandInfo, _ *schoolv1.Wallet, cmd *schoolv1.Transfer) (decider.Events, error) {
		useCPU(time.Millisecond)
		return decider.Events{&schoolv1.Debited{Amount: cmd.Amount}}, nil
	}),
	decider.Apply(func(s *schoolv1.Wallet, e *schoolv1.Debited) { s.Balance -= e.Amount }))

// useCPU does not use the wall clock, which also advances while the kernel throttles the process.
func useCPU(duration time.Duration) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	now := threadTime()
	end := now + duration
	for now < end {
		now = threadTime()
	}
}

func threadTime() time.Duration {
	var spent unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &spent); err != nil {
		panic(err)
	}

	return time.Duration(spent.Nano())
}

func main() { cli.Main(cqrsflow.Aggregate(wallets)) }
