package cli

import (
	"errors"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/app/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

type configCmd struct {
	Check configCheckCmd `cmd:"" help:"Validate configuration files as serve does, without connecting to any server. Exits with 2 if a file is invalid."`
}

// configCheckCmd validates configuration files. An operator can run it with a new release before upgrading.
type configCheckCmd struct {
	subcommand.OutputFlags
	Files []string `arg:"" help:"YAML files, as for --config. Missing settings, such as secrets, are not errors."`
}

// checkedConfig is the output of "config check".
type checkedConfig struct {
	Files []string `json:"files"`
}

func (c *configCheckCmd) Run(env *subcommand.Env) error {
	var errs []error
	for _, file := range c.Files {
		input := config.Input{Schema: env.Program.Schema, File: file, Environ: env.Environ}
		if _, err := config.Load(input); err != nil {
			errs = append(errs, err)
		}
	}

	if err := errors.Join(errs...); err != nil {
		return subcommand.UsageError{Err: err}
	}

	return c.Print(env, checkedConfig{c.Files}, func(w io.Writer) {
		for _, file := range c.Files {
			fmt.Fprintf(w, "%s\tis valid\n", file)
		}
	})
}
