package accounts

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Config configures the accounts feature. If a field is not set, its value comes from its environment variable or from
// the configuration file: see https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md. With the
// embedded Kafka, keys are generated in the data directory, and mails are written to its folder "outbox".
type Config struct {
	// Issuer is the issuer (iss) of access tokens, such as "https://shop.example". Do not change it later.
	Issuer string `key:"identity.issuer" dev:"https://dev.cqrsflow.invalid" format:"http" help:"Issuer (iss) of access tokens, a URL such as https://shop.example. Do not change it later."`
	// PublicURL is the base URL of the links in mails.
	PublicURL string `key:"identity.public_url" format:"http" help:"Base URL of the links in mails, such as https://shop.example. In dev it is the HTTP address."`
	// Product is the name of the service in mails and authenticator apps. The default is "cqrsflow".
	Product string `key:"identity.product" default:"cqrsflow" help:"Name of the service in mails and authenticator apps."`
	// TokenKeys is the folder of the Ed25519 keys that sign access tokens, as PEM files.
	TokenKeys string `key:"identity.token_keys" format:"path" help:"Folder of the Ed25519 keys for access tokens, as PEM files. The key with the greatest name signs; <name>.next.pem only verifies. Read again every 10s."`
	// JWKS is the URL from which the "gateway" and "api" roles fetch the public keys for access tokens. A process with
	// the "identity" role does not need it.
	JWKS string `key:"identity.jwks_url" format:"http" help:"URL from which the roles gateway and api fetch the public keys for access tokens, such as https://shop.example/.well-known/jwks.json. Plain HTTP needs the same principal.keys as the role identity. Not needed in a process with the role identity."`
	// Keys encrypt the TOTP secrets (seeds) of second factors, and sign links and refresh tokens. The format is
	// "<id>:<base64 of 32 bytes>". Separate several keys with commas, and put the current key first.
	Keys string `key:"identity.keys" secret:"true" format:"keys" help:"Keys that encrypt the seeds of second factors and sign links and refresh tokens, as <id>:<base64 of 32 bytes>, … The first key is used for new values."`
	// MaxConcurrentHashes is the maximum number of passwords that are hashed at the same time. The default is 2.
	MaxConcurrentHashes int `key:"identity.hashing" default:"2" min:"1" max:"64" help:"Number of passwords hashed at the same time. Each takes one core and 19 MiB. Sixteen times as many requests can wait; further requests are rejected."`
	// Lifetime is the maximum duration of a session, from one minute to 365 days. The default is 24 h. A change applies
	// to new sessions.
	Lifetime time.Duration `key:"identity.session_lifetime" default:"24h" min:"1m" max:"8760h" help:"Maximum duration of a session, however often it is refreshed. A change applies to new sessions."`
	// Idle is the maximum time between two refreshes of a session, from one minute to 365 days. The default is 1 h. It
	// does not extend Lifetime. A change applies to new sessions.
	Idle time.Duration `key:"identity.session_idle" default:"1h" min:"1m" max:"8760h" help:"Maximum time between two refreshes of a session, within identity.session_lifetime. A change applies to new sessions."`
	// SecondFactor enforces second factors. If it is true, a role that requires a second factor is granted only in
	// sessions that have used one. The default is true, except in development.
	SecondFactor *bool `key:"identity.second_factor" default:"true" dev:"false" help:"Whether roles that require a second factor are granted only in sessions that have used one."`
	// Roles are custom roles for users, in addition to admin, auditor, clerk and customer.
	Roles []string `key:"identity.roles" format:"role" help:"Custom roles for users, such as warehouse, in addition to admin, auditor, clerk and customer. Policies decide what these roles permit."`
	// MailFrom is the sender of mails, such as "Shop <shop@example.com>".
	MailFrom string `key:"identity.mail_from" dev:"cqrsflow dev <dev@example.com>" help:"Sender of mails, such as Shop <shop@example.com>."`
	// MailTemplates is a folder with the application's own mail texts, in files such as "register.de.txt". They are
	// read and checked at the start. If it is empty, the mails have the built-in English texts.
	MailTemplates string `key:"identity.mail_templates" format:"path" help:"Folder with your own mail texts, in files such as register.de.txt: docs/guides/accounts.md#customize-the-e-mails. Read at the start."`
	// MailLanguage is the language of mails to users whose language is unknown or has no text. The default is "en".
	MailLanguage string `key:"identity.mail_language" default:"en" help:"Language of mails to users whose language is unknown or has no text, such as de or pt-BR."`
	// Outbox is a folder to which mails are written instead of being sent.
	Outbox string `key:"identity.outbox" format:"output" help:"Folder to which mails are written instead of being sent, one file per mail."`
	// SMTPAddr is the address of the SMTP server, as host:port.
	SMTPAddr string `key:"identity.smtp.addr" format:"hostport" help:"SMTP server, host:port."`
	// SMTPUsername is the user name for the SMTP server. Leave it empty if the server needs no login.
	SMTPUsername string `key:"identity.smtp.username" help:"User name for the SMTP server; empty for no login."`
	// SMTPPassword is the password for the SMTP server.
	SMTPPassword string `key:"identity.smtp.password" secret:"true" help:"Password for the SMTP server."`
	// SMTPEncryption is "starttls", "tls" or "none". The default is "tls" for port 465, and "starttls" for other ports.
	// Use "none" only for a server on this host.
	SMTPEncryption string `key:"identity.smtp.encryption" oneof:"starttls,tls,none" help:"Encryption of the connection. The default is tls for port 465, and starttls for other ports; none only for a server on this host."`
	// SMTPCAFile is a PEM file with the CA certificates to trust for the SMTP server, instead of those of the system.
	SMTPCAFile string `key:"identity.smtp.ca_file" format:"path" help:"PEM file of the CA certificates to trust for the SMTP server, instead of those of the system."`
	// SMTPHELO is the host name with which the client greets the SMTP server. The default is the domain of MailFrom.
	SMTPHELO string `key:"identity.smtp.helo" help:"Host name with which the client greets the SMTP server (EHLO). The default is the domain of identity.mail_from."`
	// SamplePassword is the password with which the sample users, such as admin@example.com, are created. If it is
	// empty, `cqrsflow dev` generates a password, and an App creates no sample users.
	SamplePassword string `key:"dev.password" secret:"true" help:"Password for the sample users admin@example.com, clerk@…, auditor@… and customer@… when they are created. Without it, 'cqrsflow dev' generates one and prints it once, and an App creates none."`
	// DevTenant makes all users belong to this tenant, so that an application with tenants can be tried in the console
	// and over HTTP. It is permitted only with the embedded Kafka. If it is empty, users have no tenant.
	DevTenant string `key:"dev.tenant" help:"Tenant to which all users of the built-in accounts belong, for trying out an application with tenants. Only with the embedded Kafka."`
}

// Check returns an error if settings are invalid or contradict each other. It ignores missing settings, and reads no
// files. [cqrsflow.New] and the command line call it.
func (c *Config) Check() error {
	switch {
	case c.Outbox != "" && c.SMTPAddr != "":
		return errors.New("both identity.outbox and identity.smtp.addr are given; set only one of them")
	case c.PublicURL != "" && !identity.IsBaseURL(c.PublicURL):
		return errors.New("identity.public_url must be a URL such as https://shop.example, without a query or fragment")
	case !identity.IsProduct(c.Product):
		return fmt.Errorf("identity.product is %q; it must not contain a colon or a line break", c.Product)
	}

	return c.checkMailValues()
}

// checkSettings reports the settings that the roles of a process require but that are missing. A local process (one
// with the embedded Kafka) creates its keys and its outbox itself, so it requires fewer settings.
func checkSettings(settings *config.Settings, local bool) error {
	cfg := config.Of[Config](settings)
	hasRole := func(role string) bool { return slices.Contains(settings.Roles.Roles, role) }
	errs := []error{checkDevTenant(settings, local)}
	if hasRole(role) {
		keys := []string{"identity.issuer", "identity.mail_from"}
		if !local {
			keys = append(keys, "identity.public_url", "identity.token_keys", "identity.keys")
		}

		errs = append(errs, settings.RequireKeys("the role "+role, keys...))
		if cfg.Outbox == "" && cfg.SMTPAddr == "" && !local {
			errs = append(errs,
				fmt.Errorf("%w: the role %s needs %s, or, to write mails into a folder, %s",
					event.ErrConfig, role, settings.Name("identity.smtp.addr"), settings.Name("identity.outbox")))
		}
	}

	if hasRole("gateway") && !local {
		errs = append(errs, settings.RequireKeys("the role gateway", "postgres.url"))
	}

	if hasRole("gateway") && settings.Has("gateway.identity") && cfg.JWKS == "" && cfg.TokenKeys == "" {
		errs = append(errs,
			fmt.Errorf("%w: the role gateway with gateway.identity needs %s: without the public keys it would "+
				"reject every access token", event.ErrConfig, settings.Name("identity.jwks_url")))
	}

	return errors.Join(errs...)
}
