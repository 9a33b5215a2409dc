package personaldata

import "github.com/cqrsflow/cqrsflow/internal/app"

// personalDataCmd groups the subcommands for personal data.
type personalDataCmd struct{}

// subcommands implements app.Feature.Commands.
func subcommands(*app.Program) []app.Command {
	return []app.Command{{
		Name:    "personal-data",
		Group:   "Security",
		Help:    "Erase and export personal data, and manage its keys.",
		Grammar: &personalDataCmd{},
	}}
}
