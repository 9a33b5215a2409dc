package personaldata

import "github.com/cqrsflow/cqrsflow/internal/app/program"

// personalDataCmd groups the subcommands for personal data.
type personalDataCmd struct {
	Erase       eraseCmd       `cmd:"" help:"Erase the personal data of a subject or a stream permanently. Prints a receipt, and exits with 0 if the erasure is complete, with 3 if it has ended but erased values are still readable, and otherwise with 1."`
	Export      exportCmd      `cmd:"" help:"Print the personal data of a subject as JSON."`
	Status      statusCmd      `cmd:"" help:"Count the data keys, by state and by wrapping key."`
	Rotate      rotateCmd      `cmd:"" help:"Wrap all data keys with the current wrapping key, while the system runs. It can be repeated."`
	DeclareLost declareLostCmd `cmd:"" help:"Show the keys that events need but PostgreSQL lacks, and exit with 1 if there are any. With --confirm, record these keys as lost, so that readers continue without their data."`
	ImportKeys  importKeysCmd  `cmd:"" help:"Add the keys of a backup's key file that PostgreSQL lacks. Erased keys stay erased."`
}

// subcommands implements program.CommandLineHooks.Commands.
func subcommands(prog *program.Program) []program.Command {
	return []program.Command{{
		Name:  "personal-data",
		Group: "Security",
		Help:  "Erase and export personal data, and manage its keys.",
		Grammar: &personalDataCmd{
			Erase:       eraseCmd{apiFlags: newAPIFlags()},
			Export:      exportCmd{apiFlags: newAPIFlags()},
			Status:      statusCmd{newKeyStoreFlags(prog)},
			Rotate:      rotateCmd{newKeyStoreFlags(prog, "Kafka", "Operator")},
			DeclareLost: declareLostCmd{keyStoreFlags: newKeyStoreFlags(prog, "Kafka", "Operator")},
			ImportKeys:  importKeysCmd{keyStoreFlags: newKeyStoreFlags(prog, "Kafka", "Operator")},
		},
	}}
}
