package personaldata

import (
	"github.com/cqrsflow/cqrsflow/internal/app"
)

// personalDataCmd groups the subcommands for personal data.
type personalDataCmd struct {
	Erase       eraseCmd       `cmd:"" help:"Erase the personal data of a subject or a stream permanently. Prints a receipt, and exits with 1 unless the erasure is complete."`
	Export      exportCmd      `cmd:"" help:"Print the personal data of a subject as JSON."`
	Status      statusCmd      `cmd:"" help:"Count the data keys, by state and by wrapping key."`
	Rotate      rotateCmd      `cmd:"" help:"Wrap all data keys with the current wrapping key, while the system runs. It can be repeated."`
	DeclareLost declareLostCmd `cmd:"" help:"Show the keys that events need but PostgreSQL lacks, and exit with 1 if there are any. With --confirm, record these keys as lost, so that readers continue without their data."`
	ImportKeys  importKeysCmd  `cmd:"" help:"Add the keys of a backup's key file that PostgreSQL lacks. Erased keys stay erased."`
}

// subcommands implements app.Feature.Commands.
func subcommands(program *app.Program) []app.Command {
	return []app.Command{{
		Name:  "personal-data",
		Group: "Security",
		Help:  "Erase and export personal data, and manage its keys.",
		Grammar: &personalDataCmd{
			Erase:       eraseCmd{apiFlags: newAPIFlags()},
			Export:      exportCmd{apiFlags: newAPIFlags()},
			Status:      statusCmd{newKeyStoreFlags(program)},
			Rotate:      rotateCmd{newKeyStoreFlags(program, "Kafka", "Operator")},
			DeclareLost: declareLostCmd{keyStoreFlags: newKeyStoreFlags(program, "Kafka", "Operator")},
			ImportKeys:  importKeysCmd{keyStoreFlags: newKeyStoreFlags(program, "Kafka", "Operator")},
		},
	}}
}
