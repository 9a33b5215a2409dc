// Package cli gives a program the whole command line of cqrsflow: dev, serve, publish, stream, projection, parked,
// topology, policy, and the subcommands of its features. It is what the Helm chart runs.
//
//	func main() {
//		cli.Main(cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer")),
//			accounts.Part(), gateway.Part(), console.Part(), embedded.Servers())
//	}
//
// A program with a main function and a router of its own calls cqrsflow.New instead.
package cli

import (
	"context"
	"fmt"
	"os"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

// Main runs the command in os.Args and exits with its exit code. It never returns. If a part is invalid, because its
// name is taken or it handles an event that no aggregate has, for example, Main prints the error and exits with 1
// before it starts anything.
func Main(parts ...cqrsflow.Part) {
	program, err := app.NewProgram(parts...)
	if err != nil {
		fmt.Fprintln(os.Stderr, "cqrsflow:", indent(err))
		os.Exit(exitFailure)
	}

	limitMemory()
	ctx, stop := lifecycle.Signals(context.Background(), func() {
		fmt.Fprintln(os.Stderr, "cqrsflow: stopped immediately by a second signal")
		os.Exit(exitFailure)
	})
	code := run(ctx, &subcommand.Env{
		Program: program,
		Args:    os.Args[1:],
		Environ: os.Environ(),
		Stdin:   os.Stdin,
		Stdout:  os.Stdout,
		Stderr:  os.Stderr,
	})
	stop()
	os.Exit(code)
}
