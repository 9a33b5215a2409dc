package cli

import (
	"github.com/alecthomas/kong"

	importserver "github.com/cqrsflow/cqrsflow/imports/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// These constants choose the defaults in cmdline.Settings.Load. Only `cqrsflow dev` uses devDefaults.
const (
	standardDefaults = false
	devDefaults      = true
)

// commandLine defines the cqrsflow command-line tool.
var commandLine = cmdline.Tool{
	Name:        "cqrsflow",
	Description: "CQRS and event sourcing on Kafka.",
	Grammar:     grammar,
	Optional: map[string]string{
		"user":          "accounts.Part()",
		"login":         "accounts.Part()",
		"logout":        "accounts.Part()",
		"personal-data": "personaldata.Part()",
		"experiment":    "experiments.Part()",
		"compare":       "compare.Part()",
	},
}

// cli declares, for the parser (kong), the subcommands that every application has. --help lists the groups in the order
// in which they first appear here.
type cli struct {
	Dev   devCmd   `cmd:"" group:"Run" help:"Run all roles on this machine, with embedded servers. Nothing has to be installed."`
	Serve serveCmd `cmd:"" group:"Run" help:"Run the roles in --roles against external Kafka and PostgreSQL servers."`

	Migrate migrateCmd `cmd:"" group:"Run" help:"Prepare an upgrade or a rollback to this program: create its topics and build its read models, while the previous release keeps running. Takes the settings of serve."`

	Publish  cmdline.Publish      `cmd:"" group:"Streams" help:"Publish a command and show its outcome. Exits with 1 if the command is refused."`
	Import   importserver.Command `cmd:"" group:"Streams" help:"Import the rows of files as commands. Exits with 1 if a row is refused, a saga fails, or deadlines are left overdue."`
	Stream   streamCmd            `cmd:"" group:"Streams" help:"Inspect the events of a stream and its current or past state."`
	Refusals refusalsCmd          `cmd:"" group:"Streams" help:"List the commands that were refused, by sender, code and time."`

	Consumer   consumerCmd   `cmd:"" group:"Consumers" help:"List, pause, resume, move and forget consumers of all kinds."`
	Projection projectionCmd `cmd:"" group:"Consumers" help:"List, compare, rebuild and roll back projections."`
	Jobs       jobsCmd       `cmd:"" group:"Consumers" help:"List, retry and drop unfinished work, and redo past events."`
	Operations operationsCmd `cmd:"" group:"Consumers" help:"List what operators have done, latest first."`

	Config   configCmd   `cmd:"" group:"Operations" help:"Validate configuration files."`
	Topology topologyCmd `cmd:"" group:"Operations" help:"Create and check the topics on Kafka."`
	Doctor   doctorCmd   `cmd:"" group:"Operations" help:"Check that the servers meet the requirements of the roles: logins, permissions, topics, PostgreSQL and search. Also finds changed schemas and read models that would keep serve from starting. Takes the settings of serve, and changes no data. Exits with 1 if a check fails."`
	Verify   verifyCmd   `cmd:"" group:"Operations" help:"Check that each command has an outcome, and that the outcomes, the log, the history, the read models and a backup agree, while the system runs. Exits with 1 if they differ, or if a check cannot run."`
	Ready    readyCmd    `cmd:"" group:"Operations" help:"Show the readiness checks of a process. Exits with 1 if the process is not ready."`
	Smoke    smokeCmd    `cmd:"" group:"Operations" help:"Run an end-to-end test over HTTP: send commands, and query lists and searches. Changes nothing."`
	Version  versionCmd  `cmd:"" group:"Operations" help:"Print the version; --version does the same."`

	Backup  backupCmd  `cmd:"" group:"Backups" help:"Write a consistent backup of the events to a directory while the system runs. Later runs add an increment."`
	Restore restoreCmd `cmd:"" group:"Backups" help:"Restore a backup, or the events of another event store, into an empty system. Partitions, boundaries and tenants may differ from the source."`
	Recover recoverCmd `cmd:"" group:"Backups" help:"Resume after the log has lost data, or switch to a mirrored copy of the log. All roles must be stopped."`

	Policy policyCmd `cmd:"" group:"Security" help:"Validate policies and explain authorization decisions."`
	Keys   keysCmd   `cmd:"" group:"Security" help:"Create missing keys for accounts, access tokens, principals, the console and personal data."`
}

func newCLI(prog *program.Program) *cli {
	return &cli{
		Dev:        newDevCmd(prog),
		Serve:      newServeCmd(prog),
		Migrate:    newMigrateCmd(prog),
		Import:     importserver.NewCommand(),
		Consumer:   newConsumerCmd(),
		Jobs:       newJobsCmd(prog),
		Operations: operationsCmd{OpsFlags: newOperatorFlags()},
		Publish:    cmdline.NewPublish(prog),
		Projection: newProjectionCmd(prog),
		Verify:     verifyCmd{OpsFlags: newEventReaderFlags(prog, "Postgres", "Operator")},
		Stream:     newStreamCmd(),
		Refusals:   refusalsCmd{Settings: cmdline.NewSettings("General", "Client")},
		Policy:     newPolicyCmd(),
		Topology:   newTopologyCmd(),
		Backup:     newBackupCmd(prog),
		Restore:    newRestoreCmd(prog),
		Recover:    newRecoverCmd(prog),
		Doctor:     newDoctorCmd(prog),
		Ready:      readyCmd{newOpsFlags()},
		Smoke:      newSmokeCmd(),
	}
}

// grammar returns the built-in subcommands, and parser options that add the subcommands of the program's features.
func grammar(prog *program.Program) (any, []kong.Option) {
	var options []kong.Option
	for _, feature := range prog.Features {
		if feature.CommandLine.Commands == nil {
			continue
		}

		for _, command := range feature.CommandLine.Commands(prog) {
			options = append(options, kong.DynamicCommand(command.Name, command.Help, command.Group, command.Grammar))
		}
	}

	return newCLI(prog), options
}

// newOpsFlags returns the flags of a subcommand that calls the operations port.
func newOpsFlags() cmdline.OpsFlags {
	return cmdline.OpsFlags{Settings: cmdline.NewSettings("General", "Client")}
}

// newOperatorFlags is like newOpsFlags, with the flags that identify the operator.
func newOperatorFlags() cmdline.OpsFlags {
	return cmdline.OpsFlags{Settings: cmdline.NewSettings("General", "Client", "Operator")}
}

// newEventReaderFlags is like newOpsFlags, for a subcommand that also reads events from Kafka. extraSections names
// further sections of the settings whose flags the subcommand needs, such as "Postgres".
func newEventReaderFlags(prog *program.Program, extraSections ...string) cmdline.OpsFlags {
	sections := append([]string{"General", "Client", "Kafka"}, extraSections...)
	return cmdline.OpsFlags{Settings: cmdline.DecryptingSettings(prog, sections...)}
}
