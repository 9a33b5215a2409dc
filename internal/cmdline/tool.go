package cmdline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/terminal"
)

// Exit codes.
const (
	ExitFailure    = 1
	ExitUsage      = 2
	ExitIncomplete = 3
)

// Tool describes a command-line program.
type Tool struct {
	// Name is the name of the executable. It prefixes error messages.
	Name        string
	Description string
	// Grammar returns a pointer to the struct with the subcommands, and additional options for the parser.
	Grammar func(*program.Program) (any, []kong.Option)
	// Optional maps the name of each subcommand that only some programs have to the part that adds it.
	Optional map[string]string
	// isRenamed is true in the result of Renamed.
	isRenamed bool
}

// plainName matches the names of executables that need no quotes in a shell, in a log or in a help text.
var plainName = regexp.MustCompile(`^\w[\w.-]*$`)

// Renamed returns the tool for an application's executable, which has the given path. The tool's messages use the name
// of that executable, also in the commands that they recommend.
func (t Tool) Renamed(path string) Tool {
	if name := strings.TrimSuffix(filepath.Base(path), ".exe"); plainName.MatchString(name) {
		t.Name = name
		t.isRenamed = true
	}

	return t
}

// Main runs the subcommand in os.Args for the program that consists of parts, and exits with the subcommand's exit
// code.
func (t Tool) Main(parts ...cqrsflow.Part) {
	prog, err := program.New(parts...)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %s\n", t.Name, indent(err))
		os.Exit(ExitFailure)
	}

	limitMemory()
	ctx, stop := lifecycle.Signals(context.Background(), func() {
		fmt.Fprintf(os.Stderr, "%s: stopped immediately by a second signal\n", t.Name)
		os.Exit(ExitFailure)
	})
	code := t.Run(ctx, &Env{
		Program: prog,
		Args:    os.Args[1:],
		Environ: os.Environ(),
		Stdin:   os.Stdin,
		Stdout:  os.Stdout,
		Stderr:  os.Stderr,
	})
	stop()
	os.Exit(code)
}

// exitCode is a panic value. When the parser (kong) would exit the process, for example after --help, it panics with an
// exitCode instead. Run recovers the panic and returns the code.
type exitCode int

// Parser returns the parser of the tool's subcommands.
func (t Tool) Parser(env *Env) (*kong.Kong, error) {
	grammar, options := t.Grammar(env.Program)
	common := []kong.Option{
		kong.Name(t.Name),
		kong.Description(t.Description),
		kong.Writers(env.Stdout, env.Stderr),
		kong.Exit(func(code int) { panic(exitCode(code)) }),
		kong.ConfigureHelp(helpOptions),
		kong.Help(printHelp),
		kong.Embed(&helpFlags{}),
		Times(),
		kong.Bind(env),
		kong.PostBuild(func(parser *kong.Kong) error { return renameInHelp(parser.Model, env) }),
	}
	return kong.New(grammar, append(common, options...)...)
}

// renameInHelp applies Env.Rename to the help of all subcommands, flags and arguments.
func renameInHelp(model *kong.Application, env *Env) error {
	return kong.Visit(model, func(item kong.Visitable, next kong.Next) error {
		switch item := item.(type) {
		case *kong.Node:
			item.Help = env.Rename(item.Help)
			item.Detail = env.Rename(item.Detail)
		case *kong.Value:
			item.Help = env.Rename(item.Help)
		}

		return next(nil)
	})
}

// Run runs the subcommand in env.Args and returns its exit code. Any output may quote what users have written, so Run
// escapes the control characters in all of it.
func (t Tool) Run(ctx context.Context, env *Env) (code int) {
	env.Ctx = ctx
	env.Stdout = terminal.Escaping(env.Stdout)
	env.Stderr = terminal.Escaping(env.Stderr)
	if t.isRenamed {
		env.Executable = t.Name
	}

	defer func() {
		switch value := recover().(type) {
		case nil:
		case exitCode:
			code = int(value)
		default:
			panic(value)
		}
	}()

	parser, err := t.Parser(env)
	if err != nil {
		fmt.Fprintf(env.Stderr, "%s: %v\n", t.Name, err)
		return ExitFailure
	}

	args := env.Args
	if len(args) > 0 && args[0] == "--version" && hasCommand(parser, "version") {
		// Run the version subcommand. A global --version flag would conflict with the --version flag of some
		// subcommands.
		args = slices.Concat([]string{"version"}, args[1:])
	}

	if len(args) > 0 && args[0] == "help" {
		// The flag comes first, so that no later argument, such as --, can make the subcommand run.
		args = slices.Concat([]string{"--help"}, args[1:])
	}

	if i := slices.Index(args, ""); i >= 0 {
		// Reject empty arguments. For example, `jobs retry --stream "$STREAM"` would select all streams if the
		// variable is not set.
		fmt.Fprintf(env.Stderr, "%s: the argument after %q is empty; is a variable of the shell not set? "+
			"To give a flag an empty value, write --flag=. If - stands for the standard input, write - </dev/null\n",
			t.Name, strings.Join(args[:i], " "))
		return ExitUsage
	}

	if len(args) > 0 && t.Optional[args[0]] != "" && !hasCommand(parser, args[0]) {
		fmt.Fprintf(env.Stderr, "%s: this program has no command %s; add %s to its parts\n",
			t.Name, args[0], t.Optional[args[0]])
		return ExitUsage
	}

	parsed, err := parser.Parse(args)
	if err != nil {
		command := t.Name
		parseErr, ok := errors.AsType[*kong.ParseError](err)
		if ok && parseErr.Context != nil && parseErr.Context.Selected() != nil {
			command = parseErr.Context.Selected().FullPath()
		}

		fmt.Fprintf(env.Stderr, "%s: %v\nSee %s --help\n", t.Name, secret.RedactError(err), command)
		return ExitUsage
	}

	if err := parsed.Run(); err != nil {
		return t.report(ctx, env, parsed, err)
	}

	return 0
}

// report prints the error of a subcommand and returns the exit code for it.
func (t Tool) report(ctx context.Context, env *Env, parsed *kong.Context, err error) int {
	if errors.Is(err, Failed{}) { // The subcommand has already printed the reason.
		return ExitFailure
	}
	if errors.Is(err, Incomplete{}) {
		return ExitIncomplete
	}

	message := env.Rename(indent(err))
	if _, ok := errors.AsType[UsageError](err); ok {
		fmt.Fprintf(env.Stderr, "%s: %v\nSee %s --help\n", t.Name, message, parsed.Selected().FullPath())
		return ExitUsage
	}

	// ErrOutcomeUnknown is printed in full, because its message explains how to continue.
	interrupted := ctx.Err() != nil && errors.Is(err, context.Canceled)
	if interrupted && !errors.Is(err, event.ErrOutcomeUnknown) {
		fmt.Fprintf(env.Stderr, "%s: stopped: %v\n", t.Name, context.Cause(ctx))
		return ExitFailure
	}

	fmt.Fprintf(env.Stderr, "%s: %s\n", t.Name, message)
	return ExitFailure
}

func hasCommand(parser *kong.Kong, name string) bool {
	return slices.ContainsFunc(parser.Model.Children, func(node *kong.Node) bool { return node.Name == name })
}

// indent indents all lines of a joined error after the first line, so that they read as one message.
func indent(err error) string { return strings.ReplaceAll(err.Error(), "\n", "\n  ") }
