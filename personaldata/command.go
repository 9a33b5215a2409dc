package personaldata

import "github.com/cqrsflow/cqrsflow/internal/app"

// personalDataCmd groups the subcommands for personal data.
type personalDataCmd struct {
	Erase  eraseCmd  `cmd:"" help:"Erase the personal data of a subject or a stream permanently. Prints a receipt, and exits with 1 unless the erasure is complete."`
	Export exportCmd `cmd:"" help:"Print the personal data of a subject as JSON."`
}

// subcommands implements app.Feature.Commands.
func subcommands(*app.Program) []app.Command {
	return []app.Command{{
		Name:  "personal-data",
		Group: "Security",
		Help:  "Erase and export personal data, and manage its keys.",
		Grammar: &personalDataCmd{
			Erase:  eraseCmd{apiFlags: newAPIFlags()},
			Export: exportCmd{apiFlags: newAPIFlags()},
		},
	}}
}
