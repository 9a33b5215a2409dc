// Command saga is the program of package saga. With the variable FAULTY, it dead-letters events and commands.
package main

import (
	"os"

	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
)

func main() { cli.Main(saga.Parts(os.Getenv("FAULTY") != "")...) }
