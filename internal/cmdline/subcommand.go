package cmdline

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// Env contains the arguments, environment variables and standard streams of a subcommand. Tests replace them.
type Env struct {
	// Executable is the name of an application's executable. If it is empty, messages keep the name cqrsflow.
	Executable string

	Args    []string
	Environ []string
	Stdin   io.Reader
	Stdout  io.Writer
	Stderr  io.Writer
	Program *program.Program
	Ctx     context.Context // the context of the running subcommand
}

// UsageError is an error in the command line or the settings.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }

func (e UsageError) Unwrap() error { return e.Err }

// UsageErrorf returns a UsageError that is formatted as by fmt.Errorf.
func UsageErrorf(format string, args ...any) error {
	return UsageError{Err: fmt.Errorf(format, args...)}
}

// Failed is the error of a subcommand that has already printed why it failed. The process exits with code 1 and prints
// no further message.
type Failed struct{}

func (Failed) Error() string { return "failed" }

// Incomplete is like Failed for work that has ended, and whose result no repetition improves. The exit code is 3, so
// that a script knows not to retry.
type Incomplete struct{}

func (Incomplete) Error() string { return "incomplete" }

// OutputFlags are for subcommands that print a table.
type OutputFlags struct {
	JSON bool `help:"Print JSON."`
}

// Print prints value as JSON if --json is set. Otherwise it calls writeTable and aligns the tab-separated columns of
// the output. Commands in the table get the name of the executable (see Env.Rename).
func (o OutputFlags) Print(env *Env, value any, writeTable func(w io.Writer)) error {
	return o.PrintData(env, value, func(w io.Writer) { writeTable(env.Renaming(w)) })
}

// PrintCheck is like Print for the result of a check. It returns Failed unless the check has passed.
func (o OutputFlags) PrintCheck(env *Env, value any, passed bool, writeTable func(w io.Writer)) error {
	if err := o.Print(env, value, writeTable); err != nil || passed {
		return err
	}

	return Failed{}
}

// PrintData is like Print for the application's data, such as events, which must appear unchanged.
func (o OutputFlags) PrintData(env *Env, value any, writeTable func(w io.Writer)) error {
	if o.JSON {
		enc := json.NewEncoder(env.Stdout)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(value)
	}

	const (
		minCellWidth = 0
		tabWidth     = 8
		padding      = 2
		noFlags      = 0
	)
	w := tabwriter.NewWriter(env.Stdout, minCellWidth, tabWidth, padding, ' ', noFlags)
	writeTable(terminal.Escaping(w)) // The widths of the columns must include the escape sequences.
	return w.Flush()
}
