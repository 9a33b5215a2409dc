package accounts

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// configureMails adds the mailer, the templates and the metric of mails to the configuration of the "identity" role.
func configureMails(env *process.Env, cfg *Config, service *identity.Config) (err error) {
	if service.Mailer, err = newMailer(env.Settings, cfg); err != nil {
		return err
	}

	if service.Templates, err = newTemplates(env.Settings, cfg); err != nil {
		return err
	}

	if missing := service.Templates.Missing(); len(missing) > 0 {
		env.Log.Warn("mail templates are missing, so these mails are sent in another language", "files", missing)
	}

	mails := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cqrsflow_mails_total",
		Help: "Mails of the accounts, by result: sent, rejected if the server does not accept the recipient, " +
			"or failed. A failed notice is retried, and counts again.",
	}, []string{"result"})
	for _, result := range identity.MailResults {
		mails.WithLabelValues(result) // An alert only sees the first failure if the series begins with 0.
	}

	service.OnMail = func(result string) { mails.WithLabelValues(result).Inc() }
	return env.Register(mails)
}

// newMailer returns a mailer that writes to the outbox folder if that folder is configured, and that uses SMTP
// otherwise.
func newMailer(settings *config.Settings, cfg *Config) (mail.Mailer, error) {
	if cfg.Outbox == "" {
		return newSMTP(settings, cfg)
	}

	outbox, err := mail.NewOutbox(cfg.Outbox, cfg.MailFrom)
	if err != nil {
		return nil, fmt.Errorf("%s, with %s: %w",
			settings.Name("identity.outbox"), settings.Name("identity.mail_from"), err)
	}

	return outbox, nil
}

func (c *Config) smtpConfig() mail.SMTPConfig {
	return mail.SMTPConfig{
		Addr:       c.SMTPAddr,
		From:       c.MailFrom,
		Username:   c.SMTPUsername,
		Password:   secret.Of(c.SMTPPassword),
		Encryption: mail.Encryption(c.SMTPEncryption),
		HELO:       c.SMTPHELO,
	}
}

// checkMailValues applies the checks of the mailers to the settings that are given.
func (c *Config) checkMailValues() error {
	if _, ok := mail.ParseLanguage(c.MailLanguage); !ok && c.MailLanguage != "" {
		return fmt.Errorf("identity.mail_language is %q; it must be a language tag such as de or pt-BR", c.MailLanguage)
	}

	smtpConfig := c.smtpConfig()
	smtpConfig.From = cmp.Or(c.MailFrom, "missing@example.com") // checkSettings reports a missing sender
	if err := mail.CheckSender(smtpConfig.From); err != nil {
		return fmt.Errorf("identity.mail_from: %w", err)
	}
	if c.SMTPAddr == "" {
		return nil
	}

	if _, err := mail.NewSMTP(smtpConfig); err != nil {
		return fmt.Errorf("identity.smtp: %w", err)
	}

	return nil
}

func newSMTP(settings *config.Settings, cfg *Config) (_ *mail.SMTP, err error) {
	smtpConfig := cfg.smtpConfig()
	if cfg.SMTPCAFile != "" {
		if smtpConfig.RootCAs, err = config.LoadCAs(cfg.SMTPCAFile, "identity.smtp.ca_file"); err != nil {
			return nil, err
		}
	}

	smtp, err := mail.NewSMTP(smtpConfig)
	if err != nil {
		return nil, fmt.Errorf("%s, with %s: %w",
			settings.Name("identity.smtp.addr"), settings.Name("identity.mail_from"), err)
	}

	return smtp, nil
}

func newTemplates(settings *config.Settings, cfg *Config) (*mail.Templates, error) {
	templatesConfig := mail.TemplatesConfig{Product: cfg.Product, DefaultLanguage: cfg.MailLanguage}
	if cfg.MailTemplates != "" {
		if _, err := os.ReadDir(cfg.MailTemplates); err != nil { // The errors of os.DirFS do not name the folder.
			return nil, settings.InvalidValue("identity.mail_templates", err)
		}

		templatesConfig.Files = os.DirFS(cfg.MailTemplates)
	}

	templates, err := mail.NewTemplates(templatesConfig)
	if err != nil {
		return nil, fmt.Errorf("%s, with %s: %w",
			settings.Name("identity.mail_templates"), settings.Name("identity.mail_language"), err)
	}

	return templates, nil
}

// checkMails checks the templates and the SMTP server for `cqrsflow doctor`. It sends no mail.
func checkMails(ctx context.Context, settings *config.Settings) (program.Diagnosis, error) {
	cfg := config.Of[Config](settings)
	if !process.HasRole(settings, role) {
		return program.Diagnosis{}, nil
	}

	diagnosis := program.Diagnosis{Subject: "mails of the accounts"}
	templates, err := newTemplates(settings, cfg)
	if err != nil {
		return diagnosis, err
	}

	if missing := templates.Missing(); len(missing) > 0 {
		diagnosis.Notes = append(diagnosis.Notes,
			"these templates are missing, so their mails are sent in another language: "+strings.Join(missing, ", "))
	}

	if cfg.SMTPAddr == "" || cfg.MailFrom == "" { // The general checks report missing settings.
		return diagnosis, nil
	}

	smtp, err := newSMTP(settings, cfg)
	if err != nil {
		return diagnosis, err
	}

	return diagnosis, smtp.Check(ctx)
}
