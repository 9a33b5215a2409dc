package cli

import (
	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/cli/tool"
)

// commandLine is the program cqrsflow.
var commandLine = tool.Tool{Name: "cqrsflow", Description: "CQRS and event sourcing on Kafka.", Grammar: grammar}

// cli is the grammar of the core's commands. --help lists the groups in the order in which they first appear here.
type cli struct {
	Dev   devCmd   `cmd:"" group:"Run" help:"Run all roles on this machine, with embedded servers. Nothing has to be installed."`
	Serve serveCmd `cmd:"" group:"Run" help:"Run roles that use real servers."`

	Publish subcommand.Publish `cmd:"" group:"Streams" help:"Publish a command and show its outcome."`
	Import  importCmd          `cmd:"" group:"Streams" help:"Send the commands that a file contains."`
	Stream  streamCmd          `cmd:"" group:"Streams" help:"Show the stream of an aggregate: its events, and its state now or earlier."`

	Projection  projectionCmd  `cmd:"" group:"Projections" help:"Show read models and their progress, compare them with the log, and repair or rebuild them."`
	DeadLetters deadLettersCmd `cmd:"" group:"Projections" help:"Show, retry or drop events that a projection or reactor could not handle."`

	Config   configCmd   `cmd:"" group:"Operations" help:"Check files of settings."`
	Topology topologyCmd `cmd:"" group:"Operations" help:"Create and check the topics on Kafka."`
	Doctor   doctorCmd   `cmd:"" group:"Operations" help:"Try what the roles need, with the settings of serve: logins, rights, topics, PostgreSQL, search. Changes nothing; exit code 1 if something is missing."`
	Ready    readyCmd    `cmd:"" group:"Operations" help:"Show whether a process is ready, and which of its parts are not; exit code 1 if it is not ready."`
	Smoke    smokeCmd    `cmd:"" group:"Operations" help:"Check that everything works together, over HTTP: commands are decided, and lists and searches answer. Nothing changes."`
	Version  versionCmd  `cmd:"" group:"Operations" help:"Print the version; --version does the same."`

	Backup  backupCmd  `cmd:"" group:"Backups" help:"Copy the events into a folder, consistently, while everything runs. Later calls add what is new."`
	Restore restoreCmd `cmd:"" group:"Backups" help:"Fill an empty system from a backup, or with the events of another store. It may have other partitions, boundaries and tenants."`
	Recover recoverCmd `cmd:"" group:"Backups" help:"Continue with the rest of the log after it has lost data, or with a copy that a mirror has made. All roles must be stopped."`

	Policy policyCmd `cmd:"" group:"Security" help:"Check policies, and explain who may do what."`
	Keys   keysCmd   `cmd:"" group:"Security" help:"Create missing keys: for accounts, access tokens, principals and the console."`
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

// grammar returns the commands of the core, and parser options that add the commands of the program's features.
func grammar(program *app.Program) (any, []kong.Option) {
	var options []kong.Option
	for _, feature := range program.Features {
		if feature.Commands == nil {
			continue
		}

		for _, command := range feature.Commands(program) {
			options = append(options, kong.DynamicCommand(command.Name, command.Help, command.Group, command.Grammar))
		}
	}

	hideUnusedImport := kong.PostBuild(func(parser *kong.Kong) error {
		for _, command := range parser.Model.Children {
			command.Hidden = command.Name == "import" && len(program.Imports) == 0
		}

		return nil
	})
	return newCLI(program), append(options, hideUnusedImport)
}
