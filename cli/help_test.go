package cli

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
)

func TestHelpGroupsCommands(t *testing.T) {
	t.Run("every command has a group", func(t *testing.T) {
		parser, err := commandLine.Parser(&subcommand.Env{Program: shop()})
		require.NoError(t, err)

		for _, command := range parser.Model.Children {
			assert.NotNil(t, command.Group, "the command %s has no group", command.Name)
		}
	})

	t.Run("commands are listed below their group", func(t *testing.T) {
		code, help, _ := runCLI(t, "", nil, "--help")
		require.Zero(t, code)

		for group, command := range map[string]string{
			"Run":        "serve",
			"Streams":    "publish",
			"Consumers":  "dead-letters",
			"Operations": "doctor",
			"Backups":    "restore",
			"Security":   "user", // A feature adds this command.
		} {
			assert.Regexp(t, `(?m)^`+group+`\n(  .*\n)*  `+command+` `, help)
		}
	})
}
