package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

type configCmd struct {
	Check configCheckCmd `cmd:"" help:"Check files of settings like serve, without connecting to anything; exit code 2 if one is invalid."`
}

// configCheckCmd lets an upgrade check its settings before it replaces anything.
type configCheckCmd struct {
	subcommand.OutputFlags
	Files []string `arg:"" help:"YAML files, as for --config. Missing settings, such as secrets, are not errors."`
}

type checkedConfig struct {
	Files []string `json:"files"`
}

func (c *configCheckCmd) Run(e *subcommand.Env) error {
	var wrong []error
	for _, file := range c.Files {
		if _, err := config.Load(config.Input{Schema: e.Program.Schema, File: file, Environ: e.Environ}); err != nil {
			wrong = append(wrong, err)
		}
	}

	if err := errors.Join(wrong...); err != nil {
		return subcommand.UsageError{Err: err}
	}

	return c.Print(e, checkedConfig{c.Files}, func(w io.Writer) {
		for _, f := range c.Files {
			fmt.Fprintf(w, "%s\tis valid\n", f)
		}
	})
}
