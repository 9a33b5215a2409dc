package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/testkit/docpage"
)

const updateCommandLinePage = "go test ./cli -run CommandLineIsDocumented -update"

func TestCommandLineIsDocumented(t *testing.T) {
	prog := documentedProgram()

	t.Run("the page is current", func(t *testing.T) {
		docpage.Check(t, "../docs/reference/cli.md", commandLinePage(t, prog), *update, updateCommandLinePage)
	})

	t.Run("the page has every feature with subcommands", func(t *testing.T) {
		var documented []string
		for _, feature := range prog.Features {
			if feature.CommandLine.Commands != nil {
				documented = append(documented, feature.Name)
			}
		}

		assert.ElementsMatch(t, packagesWithSubcommands(t), documented, "add the feature to documentedProgram")
	})
}

// packagesWithSubcommands returns the names of the importable packages whose source declares subcommands.
func packagesWithSubcommands(t *testing.T) []string {
	t.Helper()
	root := os.DirFS("..")
	var packages []string
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name() == "internal" || entry.Name()[0] == '.'):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}

		source, err := fs.ReadFile(root, name)
		if strings.Contains(string(source), "[]program.Command") {
			packages = append(packages, path.Base(path.Dir(name)))
		}

		return err
	})
	require.NoError(t, err)

	return slices.Compact(packages)
}

// initCommand repeats the subcommand init, whose package is internal to cmd/cqrsflow. TestInitIsDocumented fails if the
// two differ.
var initCommand = program.Command{
	Name:  "init",
	Group: "Run",
	Help: "Write a new Go module with an aggregate, its tests, a policy, a program, a Dockerfile and " +
		"the Helm chart with its values.",
	Grammar: &struct {
		Name   string `arg:"" help:"Module path, such as helpdesk or example.com/helpdesk, whose last element names the directory. Alternatively a directory, such as ../helpdesk or a dot."`
		Module string `placeholder:"PATH" help:"Module path, if it differs from the name."`
		Source string `placeholder:"DIR" help:"A clone of cqrsflow to use instead of a release. Defaults to the clone that this program was built from, if it exists."`
	}{},
}

// commandLineIntroduction has ' in place of the backticks of Markdown.
const commandLineIntroduction = `# Command line

<!-- Generated from the definitions of the commands: %s -->

This page lists every command with its arguments and flags. An application that calls 'cli.Main' has the commands of
the core and those of its features. The page calls the program 'cqrsflow'; in your module, write 'go run .' instead.
'cqrsflow help COMMAND' or 'cqrsflow COMMAND --help' prints the same information. If a command has many settings, it
lists only their flags, and '--help-all' describes them.

Most commands also take settings, such as the addresses of the servers. Each command links to its sections of the
[configuration](configuration.md), which has their flags and environment variables. '--config FILE' reads the settings
from a YAML file. If no addresses are set, a command that needs a running system finds a 'cqrsflow dev' through its
data directory ('--data').

## Exit codes

| Code | Meaning |
|---|---|
| 0 | The command has succeeded. |
| %d | The command has failed or was interrupted, or a check has found a problem. |
| %d | The arguments or the settings are invalid. |
| %d | The command has ended with an incomplete result, which a repetition does not change. |

An empty argument is invalid, because it usually comes from a shell variable that is not set. To give a flag an empty
value, write '--flag='.

## Control characters

Output can contain text that users have written. So all output, including JSON and logs, shows control characters and
invisible formatting characters as escape sequences, such as '\u001b'. JSON stays valid and keeps its values.

## Overview

| Command | Group | Available in | Description |
|---|---|---|---|
`

// commandLinePage returns the text of docs/reference/cli.md.
func commandLinePage(t *testing.T, prog *program.Program) string {
	t.Helper()
	withInit := commandLine
	withInit.Grammar = func(prog *program.Program) (any, []kong.Option) {
		commands, options := grammar(prog)
		c := initCommand
		return commands, append(options, kong.DynamicCommand(c.Name, c.Help, c.Group, c.Grammar))
	}

	parser, err := withInit.Parser(&cmdline.Env{Program: prog})
	require.NoError(t, err)

	var page strings.Builder
	introduction := strings.ReplaceAll(commandLineIntroduction, "'", "`")
	fmt.Fprintf(&page, introduction, updateCommandLinePage,
		cmdline.ExitFailure, cmdline.ExitUsage, cmdline.ExitIncomplete)

	commands := sortByGroup(parser.Model.Children)
	for _, command := range commands {
		fmt.Fprintf(&page, "| [`%s`](#%[1]s) | %s | %s | %s |\n", command.Name, command.Group.Title,
			availability(prog, command.Name), docpage.Markdown(firstSentence(command.Help)))
	}

	for _, command := range commands {
		writeCommand(t, &page, command, "##")
	}

	return page.String()
}

// sortByGroup returns the commands in the order of --help: the groups are in the order of their first commands.
func sortByGroup(commands []*kong.Node) []*kong.Node {
	rank := func(command *kong.Node) int {
		return slices.IndexFunc(commands, func(other *kong.Node) bool { return other.Group.Key == command.Group.Key })
	}

	return slices.SortedStableFunc(slices.Values(commands), func(a, b *kong.Node) int { return rank(a) - rank(b) })
}

// availability says which programs have a command.
func availability(prog *program.Program, name string) string {
	if name == initCommand.Name {
		return "only the `cqrsflow` binary"
	}

	hasName := func(command program.Command) bool { return command.Name == name }
	for _, feature := range prog.Features {
		if feature.CommandLine.Commands != nil && slices.ContainsFunc(feature.CommandLine.Commands(prog), hasName) {
			return "applications with `" + feature.Name + ".Part`"
		}
	}

	return "all applications"
}

func firstSentence(text string) string {
	sentence, _, _ := strings.Cut(text, ". ")
	return strings.TrimSuffix(sentence, ".") + "."
}

// writeCommand writes the section of a command, and those of its subcommands. level is the marker of its heading.
func writeCommand(t *testing.T, page *strings.Builder, command *kong.Node, level string) {
	t.Helper()
	name := strings.TrimPrefix(command.FullPath(), "cqrsflow ")
	assert.NotEmpty(t, command.Help, "the help of %s", name)
	fmt.Fprintf(page, "\n%s %s\n\n%s\n", level, name, docpage.Markdown(command.Help))
	if command.Detail != "" {
		fmt.Fprintf(page, "\n%s\n", docpage.Markdown(command.Detail))
	}

	for _, child := range command.Children {
		writeCommand(t, page, child, level+"#")
	}
	if len(command.Children) > 0 {
		return
	}

	usage := command.FullPath()
	var rows, sections []string
	addRow := func(syntax string, value *kong.Value) {
		assert.NotEmpty(t, value.Help, "the help of %s %s", name, syntax)
		rows = append(rows, fmt.Sprintf("- `%s`: %s\n", syntax, describe(value)))
	}

	for _, argument := range command.Positional {
		usage += " " + argument.Summary()
		addRow(argument.Summary(), argument)
	}

	for _, flag := range slices.Concat(command.AllFlags(true)...) {
		isSetting := strings.Contains(flag.Help, "["+config.EnvPrefix)
		switch {
		case isSetting && flag.Group != nil:
			anchor := strings.ToLower(strings.ReplaceAll(flag.Group.Title, " ", "-"))
			sections = append(sections, fmt.Sprintf("[%s](configuration.md#%s)", flag.Group.Title, anchor))
		case flag.Help == "Print JSON.":
			usage += " [--json]"
		case !isSetting && flag.Name != "help":
			addRow(flagSyntax(flag), flag.Value)
		}
	}

	fmt.Fprintf(page, "\n```text\n%s [flags]\n```\n", usage)
	if len(rows) > 0 {
		fmt.Fprintf(page, "\n%s", strings.Join(rows, ""))
	}
	if len(sections) > 0 {
		fmt.Fprintf(page, "\nSettings: %s.\n", strings.Join(slices.Compact(sections), ", "))
	}
}

func flagSyntax(flag *kong.Flag) string {
	syntax := "--" + flag.Name
	if flag.Short != 0 {
		syntax = fmt.Sprintf("-%c, %s", flag.Short, syntax)
	}

	switch {
	case flag.IsBool():
		return syntax
	case flag.PlaceHolder != "":
		return syntax + " " + flag.PlaceHolder
	case flag.IsMap():
		return syntax + " KEY=VALUE"
	}

	placeholders := map[string]string{
		"int": "N", "int64": "N", "*int64": "N", "time.Duration": "DURATION", "time.Time": "TIME",
	}
	if placeholder, ok := placeholders[flag.Target.Type().String()]; ok {
		return syntax + " " + placeholder
	}

	return syntax + " " + strings.ToUpper(flag.Name[strings.LastIndex(flag.Name, "-")+1:])
}

// describe returns the help of an argument or flag, and the facts that are in its other tags.
func describe(value *kong.Value) string {
	text := docpage.Markdown(value.Help)
	if value.Default != "" {
		text += " Default: `" + value.Default + "`."
	}

	switch {
	case value.Flag == nil:
		return text
	case value.Required:
		return text + " Required."
	case value.IsSlice() && value.Tag.Sep == ',':
		return text + " Separate several values with commas."
	case value.IsMap() && value.Tag.MapSep == ';':
		return text + " Repeat the flag for several pairs."
	}

	return text
}
