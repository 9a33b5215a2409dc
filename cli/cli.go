package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Exit codes.
const (
	exitFailure = 1
	exitUsage   = 2
)

// cli is the grammar of the command line.
type cli struct {
	Dev         devCmd             `cmd:"" help:"Run all roles on this machine, with embedded servers. Nothing has to be installed."`
	Serve       serveCmd           `cmd:"" help:"Run roles that use real servers."`
	Import      importCmd          `cmd:"" help:"Send the commands that a file contains."`
	DeadLetters deadLettersCmd     `cmd:"" help:"Show, retry or drop events that a projection or reactor could not handle."`
	Publish     subcommand.Publish `cmd:"" help:"Publish a command and show its outcome."`
	Projection  projectionCmd      `cmd:"" help:"Show read models and their progress, compare them with the log, and repair or rebuild them."`
	Stream      streamCmd          `cmd:"" help:"Show the stream of an aggregate: its events, and its state now or earlier."`
	Policy      policyCmd          `cmd:"" help:"Check policies, and explain who may do what."`
	Config      configCmd          `cmd:"" help:"Check files of settings."`
	Topology    topologyCmd        `cmd:"" help:"Create and check the topics on Kafka."`
	Doctor      doctorCmd          `cmd:"" help:"Try what the roles need, with the settings of serve: logins, rights, topics, PostgreSQL, search. Changes nothing; exit code 1 if something is missing."`
	Ready       readyCmd           `cmd:"" help:"Show whether a process is ready, and which of its parts are not; exit code 1 if it is not ready."`
	Smoke       smokeCmd           `cmd:"" help:"Check that everything works together, over HTTP: commands are decided, and lists and searches answer. Nothing changes."`
	Backup      backupCmd          `cmd:"" help:"Copy the events into a folder, consistently, while everything runs. Later calls add what is new."`
	Restore     restoreCmd         `cmd:"" help:"Fill an empty system from a backup, or with the events of another store. It may have other partitions, boundaries and tenants."`
	Recover     recoverCmd         `cmd:"" help:"Continue with the rest of the log after it has lost data, or with a copy that a mirror has made. All roles must be stopped."`
	Keys        keysCmd            `cmd:"" help:"Create missing keys: for accounts, access tokens, principals and the console."`
	Version     versionCmd         `cmd:"" help:"Print the version; --version does the same."`
}

func newCLI(p *app.Program) *cli {
	return &cli{
		Dev:         newDevCmd(p),
		Serve:       newServeCmd(p),
		Import:      newImportCmd(),
		DeadLetters: newDeadLettersCmd(),
		Publish:     subcommand.NewPublish(),
		Projection:  newProjectionCmd(),
		Stream:      newStreamCmd(),
		Policy:      newPolicyCmd(),
		Topology:    newTopologyCmd(),
		Backup:      newBackupCmd(p),
		Restore:     newRestoreCmd(p),
		Recover:     newRecoverCmd(p),
		Doctor:      newDoctorCmd(p),
		Ready:       newReadyCmd(),
		Smoke:       newSmokeCmd(),
	}
}

// exit is the panic value with which kong's own exits, such as after --help, reach run.
type exit int

func run(ctx context.Context, e *subcommand.Env) (code int) {
	e.Ctx = ctx
	defer func() {
		switch p := recover().(type) {
		case nil:
		case exit:
			code = int(p)
		default:
			panic(p)
		}
	}()
	parser, err := newParser(e)
	if err != nil {
		fmt.Fprintln(e.Stderr, "cqrsflow:", err)
		return exitFailure
	}

	for _, n := range parser.Model.Children {
		n.Hidden = n.Name == "import" && len(e.Program.Imports) == 0
	}

	args := e.Args
	if len(args) > 0 && args[0] == "--version" {
		// As a flag of the root, --version would conflict with commands that have their own flag --version.
		args = slices.Concat([]string{"version"}, args[1:])
	}

	if i := slices.Index(args, ""); i >= 0 {
		// `dead-letters retry orders "$STREAM"` would retry all streams if the variable is not set.
		fmt.Fprintf(e.Stderr,
			"cqrsflow: the argument after %q is empty; is a variable of the shell not set? To give a flag an empty "+
				"value, write --flag=\n", strings.Join(args[:i], " "))
		return exitUsage
	}

	parsed, err := parser.Parse(args)
	if err != nil {
		help := "cqrsflow --help"
		if k, ok := errors.AsType[*kong.ParseError](err); ok && k.Context != nil && k.Context.Selected() != nil {
			help = k.Context.Selected().FullPath() + " --help"
		}

		fmt.Fprintf(e.Stderr, "cqrsflow: %v\nSee %s\n", secret.RedactError(err), help)
		return exitUsage
	}

	err = parsed.Run()
	switch usage := (subcommand.UsageError{}); {
	case err == nil:
		return 0
	case errors.Is(err, subcommand.Failed{}):
		return exitFailure
	case errors.As(err, &usage):
		fmt.Fprintf(e.Stderr, "cqrsflow: %v\nSee %s --help\n", indent(err), parsed.Selected().FullPath())
		return exitUsage
	// that one says how to go on
	case ctx.Err() != nil && errors.Is(err, context.Canceled) && !errors.Is(err, event.ErrOutcomeUnknown):
		fmt.Fprintln(e.Stderr, "cqrsflow: stopped:", context.Cause(ctx))
		return exitFailure
	}

	fmt.Fprintln(e.Stderr, "cqrsflow:", indent(err))
	return exitFailure
}

// indent keeps the lines of joined errors together.
func indent(err error) string { return strings.ReplaceAll(err.Error(), "\n", "\n  ") }

// newParser returns the parser of the subcommands of the core and of the features.
func newParser(e *subcommand.Env) (*kong.Kong, error) {
	options := []kong.Option{
		kong.Name("cqrsflow"),
		kong.Description("CQRS and event sourcing on Kafka."),
		kong.Writers(e.Stdout, e.Stderr),
		kong.Exit(func(code int) { panic(exit(code)) }),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true, NoExpandSubcommands: true}),
		subcommand.Times(),
		kong.Bind(e),
	}
	for _, f := range e.Program.Features {
		if f.Commands != nil {
			for _, c := range f.Commands(e.Program) {
				options = append(options, kong.DynamicCommand(c.Name, c.Help, "", c.Grammar))
			}
		}
	}

	return kong.New(newCLI(e.Program), options...)
}
