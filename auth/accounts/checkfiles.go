package accounts

import (
	"errors"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// checkFiles implements program.Feature.CheckFiles.
func checkFiles(_ *program.Program, settings *config.Settings) error {
	cfg := config.Of[Config](settings)
	_, err := newTemplates(settings, cfg)
	errs := []error{err}
	if cfg.SMTPCAFile != "" {
		_, err := config.LoadCAs(cfg.SMTPCAFile, "identity.smtp.ca_file")
		errs = append(errs, err)
	}

	if cfg.TokenKeys != "" {
		if _, err := token.OpenFolder(cfg.TokenKeys, slog.New(slog.DiscardHandler)); err != nil {
			errs = append(errs, settings.InvalidValue("identity.token_keys", err))
		}
	}

	return errors.Join(errs...)
}
