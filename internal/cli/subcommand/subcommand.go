// Package subcommand is what the subcommands of package cli and of features share: their environment, flags for
// settings and output, and clients for a running system. A subcommand is a struct for kong with the method Run(*Env)
// error.
package subcommand

import (
	"context"
	"encoding/json"
	"io"
	"text/tabwriter"

	"github.com/cqrsflow/cqrsflow/internal/app"
)

// Env is a command's access to the outside world, so that tests can replace it.
type Env struct {
	Args    []string
	Environ []string
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Program *app.Program
	Ctx     context.Context // that of the running command
}

// UsageError is an error in the command line or the settings.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

func (e UsageError) Unwrap() error { return e.Err }

// Failed ends a command with exit code 1 without a message, because the command has already printed one.
type Failed struct{}

func (Failed) Error() string { return "failed" }

// OutputFlags are for commands that print a table.
type OutputFlags struct {
	JSON bool `help:"Print JSON."`
}

// Print prints v as JSON if the flag --json is given. Otherwise it prints the table that people writes, with tabs
// between the columns.
func (o OutputFlags) Print(e *Env, v any, people func(w io.Writer)) error {
	if o.JSON {
		enc := json.NewEncoder(e.Stdout)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(v)
	}

	w := tabwriter.NewWriter(e.Stdout, 0, 8, 2, ' ', 0)
	people(w)
	return w.Flush()
}
