// Package cli gives a program the whole command line of cqrsflow: dev, serve, publish, stream, projection,
// dead-letters, topology, policy, and the subcommands of its features. It is what the Helm chart runs.
//
//	func main() {
//		cli.Main(cqrsflow.Aggregate(ticket.Aggregate, cqrsflow.List("customer")),
//			accounts.Part(), gateway.Part(), console.Part(), embedded.Servers())
//	}
//
// A program with a main function and a router of its own calls cqrsflow.New instead.
package cli

import "github.com/cqrsflow/cqrsflow"

// Main runs the command in os.Args and exits with its exit code. It never returns. If a part is invalid, because its
// name is taken or it handles an event that no aggregate has, for example, Main prints the error and exits with 1
// before it starts anything.
func Main(parts ...cqrsflow.Part) {
	commandLine.Main(parts...)
}
