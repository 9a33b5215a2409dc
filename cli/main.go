// Package cli gives a program the whole command line of cqrsflow: dev, serve, publish, stream, projection,
// jobs, topology, policy, and the subcommands of its features. The Helm chart runs this command line.
//
//	func main() {
//		cli.Main(cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer")),
//			accounts.Part(), gateway.Part(), console.Part(), embedded.Part())
//	}
//
// An application that has its own main function and HTTP router calls [cqrsflow.New] instead.
package cli

import (
	"os"

	"github.com/cqrsflow/cqrsflow"
)

// Main runs the subcommand that os.Args names, and exits with the subcommand's exit code. It never returns. Help
// and messages use the name of the executable.
//
// If a part is invalid, Main prints the error and exits with 1 before it starts anything. For example, a part is
// invalid if its name is already in use, or if it handles an event that no aggregate defines.
func Main(parts ...cqrsflow.Part) {
	commandLine.Renamed(os.Args[0]).Main(parts...)
}
