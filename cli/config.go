package cli

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

type configCmd struct {
	Check configCheckCmd `cmd:"" help:"Validate configuration files, and the files that they name, without connecting to any server. Exits with 2 if a file is invalid."`
}

// configCheckCmd validates configuration files. An operator can run it with a new release before upgrading.
type configCheckCmd struct {
	cmdline.OutputFlags
	Files        []string `arg:"" help:"YAML files, as for --config. Missing settings, such as secrets or the addresses of other roles, are not errors."`
	SettingsOnly bool     `help:"List the routes, policies, mail templates, certificates and token keys that the settings name, instead of reading them. Use it where these files are not available."`
}

// checkedConfig is the output of "config check".
type checkedConfig struct {
	Files []string `json:"files"`
	// Unchecked lists the settings whose files were not read, by configuration file.
	Unchecked map[string][]string `json:"unchecked,omitempty"`
}

func (c *configCheckCmd) Run(env *cmdline.Env) error {
	result := checkedConfig{Files: c.Files, Unchecked: map[string][]string{}}
	var errs []error
	for _, file := range c.Files {
		settings, err := config.Load(config.Input{Schema: env.Program.Schema, File: file, Environ: env.Environ})
		switch {
		case err != nil:
			errs = append(errs, err)
		case !c.SettingsOnly:
			if err := checkNamedFiles(env.Program, settings); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", file, err))
			}
		case len(settings.FileKeys()) > 0:
			result.Unchecked[file] = settings.FileKeys()
		}
	}

	if err := errors.Join(errs...); err != nil {
		return cmdline.UsageError{Err: err}
	}

	return c.Print(env, result, func(w io.Writer) {
		for _, file := range c.Files {
			fmt.Fprintf(w, "%s\tis valid\n", file)
			for _, key := range result.Unchecked[file] {
				fmt.Fprintf(w, "%s\tnot checked: the content of %s\n", file, key)
			}
		}
	})
}

// checkNamedFiles returns the mistakes in the files that the settings name, whichever role reads them.
func checkNamedFiles(prog *program.Program, settings *config.Settings) error {
	var errs []error
	for _, key := range settings.FileKeys() {
		if _, err := os.Stat(settings.Text(key)); err != nil {
			errs = append(errs, settings.InvalidValue(key, err))
		}
	}

	if len(errs) > 0 {
		return fmt.Errorf("%w\nif these files exist only where the program runs, use --settings-only",
			errors.Join(errs...))
	}

	_, kafkaErr := settings.Kafka.Options()
	errs = append(errs, kafkaErr, checkCertificate(settings), checkPolicyDir(prog, settings))
	for _, feature := range prog.Features {
		if feature.CheckFiles != nil {
			errs = append(errs, feature.CheckFiles(prog, settings))
		}
	}

	return errors.Join(errs...)
}

func checkCertificate(settings *config.Settings) error {
	if settings.Roles.TLSCert == "" {
		return nil
	}

	if _, err := config.LoadKeyPair(settings.Roles.TLSCert, settings.Roles.TLSKey); err != nil {
		return settings.InvalidValue("http.tls.cert_file", err)
	}

	return nil
}

func checkPolicyDir(prog *program.Program, settings *config.Settings) error {
	if settings.Policies.Dir == "" {
		return nil
	}

	vocabulary, err := program.Vocabulary(prog.Catalog)
	if err != nil {
		return err
	}

	sources, err := policy.ReadDir(settings.Policies.Dir)
	if err != nil {
		return settings.InvalidValue("policy.dir", err)
	}

	if _, err := policy.Parse(vocabulary, sources); err != nil {
		return settings.InvalidValue("policy.dir", err)
	}

	return nil
}
