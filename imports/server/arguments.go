package server

import (
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// parseSources returns all files with their flags. The parser has left everything from the second NAME on in c.More, so
// the common flags among these arguments are parsed into c again.
func (c *Command) parseSources(parsed *kong.Context) ([]Source, error) {
	if len(c.More) == 0 {
		return []Source{c.Source}, nil
	}

	var source Source
	parser, err := kong.New(&source, kong.NoDefaultHelp())
	if err != nil {
		return nil, err
	}

	first := parsed.Args[:len(parsed.Args)-len(c.More)]
	common, byFile := divideArguments(c.More, parsed.Flags(), parser.Model.Flags)
	if _, err := parsed.Parse(slices.Concat(first, common)); err != nil {
		return nil, cmdline.UsageError{Err: secret.RedactError(err)}
	}

	sources := []Source{c.Source}
	for _, args := range byFile {
		if _, err := parser.Parse(args); err != nil {
			return nil, cmdline.UsageErrorf("after %q: %w; each file needs the name of its import before it",
				args[0], err)
		}

		sources = append(sources, source)
	}

	return sources, nil
}

// divideArguments returns the common flags, and the NAME, the FILE and the flags of each file. args begins with a NAME.
func divideArguments(args []string, all, ofFiles []*kong.Flag) (common []string, byFile [][]string) {
	var positionals int
	for len(args) > 0 {
		name, _, hasValue := strings.Cut(args[0], "=")
		isNamed := func(flag *kong.Flag) bool { return "--"+flag.Name == name }
		length := 1
		if i := slices.IndexFunc(all, isNamed); i >= 0 && !all[i].IsBool() && !hasValue {
			length = min(2, len(args))
		}

		isPositional := args[0] == "-" || !strings.HasPrefix(args[0], "-")
		if isPositional {
			if positionals%2 == 0 {
				byFile = append(byFile, nil)
			}

			positionals++
		}

		if last := len(byFile) - 1; last >= 0 && (isPositional || slices.ContainsFunc(ofFiles, isNamed)) {
			byFile[last] = append(byFile[last], args[:length]...)
		} else {
			common = append(common, args[:length]...)
		}

		args = args[length:]
	}

	return common, byFile
}
