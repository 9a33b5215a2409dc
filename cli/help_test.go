package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

func TestHelpGroupsCommands(t *testing.T) {
	t.Run("every command has a group", func(t *testing.T) {
		parser, err := commandLine.Parser(&cmdline.Env{Program: shop()})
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
			"Consumers":  "jobs",
			"Operations": "doctor",
			"Backups":    "restore",
			"Security":   "user", // A feature adds this command.
		} {
			assert.Regexp(t, `(?m)^`+group+`\n(  .*\n)*  `+command+` `, help)
		}
	})
}

func TestHelpCommand(t *testing.T) {
	for _, words := range []string{"", "dev", "publish", "projection", "projection rebuild", "user"} {
		t.Run("help "+words, func(t *testing.T) {
			_, want, _ := runCLI(t, "", nil, strings.Fields(words+" --help")...)
			code, got, _ := runCLI(t, "", nil, strings.Fields("help "+words)...)
			assert.Zero(t, code)
			assert.Contains(t, got, "Usage: cqrsflow "+words)
			assert.Equal(t, want, got)
		})
	}

	t.Run("an unknown subcommand is an error", func(t *testing.T) {
		code, _, stderr := runCLI(t, "", nil, "help", "nonsense")
		assert.Equal(t, cmdline.ExitUsage, code)
		assert.Contains(t, stderr, "nonsense")
	})

	t.Run("the subcommand never runs", func(t *testing.T) {
		code, got, _ := runCLI(t, "", nil, "help", "consumer", "pause", "--")
		assert.Zero(t, code)
		assert.Contains(t, got, "Usage: cqrsflow consumer pause")
	})
}

func TestHelpFitsOnTwoScreens(t *testing.T) {
	parser, err := commandLine.Parser(&cmdline.Env{Program: shop()})
	require.NoError(t, err)

	for _, command := range parser.Model.Leaves(true) {
		words := strings.Fields(command.FullPath())[1:]
		t.Run(strings.Join(words, " "), func(t *testing.T) {
			code, help, _ := runCLI(t, "", nil, append(words, "--help")...)
			require.Zero(t, code)
			assert.LessOrEqual(t, strings.Count(help, "\n"), 100, "the lines of the help")

			code, complete, _ := runCLI(t, "", nil, append(words, "--help-all")...)
			require.Zero(t, code)
			assert.NotContains(t, complete, "--help-all")
			if help != complete {
				assert.Contains(t, help, command.FullPath()+" --help-all")
			}

			for _, flag := range slices.Concat(command.AllFlags(true)...) {
				assert.Contains(t, help, flag.Name)
				assert.Contains(t, complete, flag.Name)
			}
		})
	}
}
