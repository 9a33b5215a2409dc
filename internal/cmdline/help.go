package cmdline

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

const (
	// maxHelpLines is the length of two screens. A longer help is abbreviated.
	maxHelpLines = 100
	// helpWidth is the width of the lists of flags in an abbreviated help.
	helpWidth = 80
)

var helpOptions = kong.HelpOptions{
	Compact:             true,
	NoExpandSubcommands: true,
	ValueFormatter:      kong.DefaultHelpValueFormatter,
}

// helpFlags are the flags that every subcommand has besides --help.
type helpFlags struct {
	// HelpAll is hidden, because only an abbreviated help needs to mention it.
	HelpAll helpAllFlag `hidden:""`
}

// helpAllFlag prints the complete help.
type helpAllFlag bool

// BeforeReset is a hook of the parser, which calls it before it checks the other arguments.
func (helpAllFlag) BeforeReset(ctx *kong.Context) error {
	if err := kong.DefaultHelpPrinter(helpOptions, ctx); err != nil {
		return err
	}

	ctx.Exit(0)
	return nil
}

// printHelp prints the help of the selected subcommand. If that is too long, it describes only the flags without a
// group, and lists the names of the others, which are mostly settings.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	lines, err := countHelpLines(options, ctx)
	if err != nil {
		return err
	}

	if lines <= maxHelpLines || ctx.Selected() == nil {
		return kong.DefaultHelpPrinter(options, ctx)
	}

	var titles []string
	namesByTitle := map[string][]string{}
	for _, flag := range slices.Concat(ctx.Selected().AllFlags(true)...) {
		if flag.Group == nil {
			continue
		}

		title := flag.Group.Title
		if namesByTitle[title] == nil {
			titles = append(titles, title)
		}

		namesByTitle[title] = append(namesByTitle[title], "--"+flag.Name)
		flag.Hidden = true
	}

	if err := kong.DefaultHelpPrinter(options, ctx); err != nil {
		return err
	}

	fmt.Fprintf(ctx.Stdout, "\nMore flags, which \"%s --help-all\" describes:\n", ctx.Selected().FullPath())
	for _, title := range titles {
		printWrapped(ctx.Stdout, title+":", namesByTitle[title])
	}

	return nil
}

// countHelpLines returns the length of the complete help, in a terminal of the default width.
func countHelpLines(options kong.HelpOptions, ctx *kong.Context) (int, error) {
	stdout := ctx.Stdout
	defer func() { ctx.Stdout = stdout }()

	var help strings.Builder
	ctx.Stdout = &help
	err := kong.DefaultHelpPrinter(options, ctx)
	return strings.Count(help.String(), "\n"), err
}

// printWrapped prints a title and words, with a hanging indent.
func printWrapped(w io.Writer, title string, words []string) {
	line := "  " + title
	for _, word := range words {
		if len(line)+len(" ")+len(word) > helpWidth {
			fmt.Fprintln(w, line)
			line = "     "
		}

		line += " " + word
	}

	fmt.Fprintln(w, line)
}
