package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/erasures"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/datadir"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/internal/security/token"
)

// audience is the claim aud of access tokens.
const audience = "cqrsflow"

// process holds the state of the accounts feature in a running process.
type process struct {
	*app.Process
	cfg *Config
	// tokenKeys sign and verify access tokens. The field is nil if no key folder is configured.
	tokenKeys *token.Folder
	// db contains the users and their sessions. It is nil unless the process authenticates users.
	db *accountdb.Store
	// identityConfig is the configuration of service. service is nil unless the process has the "identity" role.
	identityConfig identity.Config
	service        *identity.Service
}

// start registers the startup steps that the roles of this process need for accounts.
func start(running *app.Process) error {
	p := &process{Process: running, cfg: config.Of[Config](running.Settings)}
	p.API.Described = identity.Operations()
	p.API.Problems = identity.Problems()
	if p.Local {
		p.At(app.Configure, p.requireTenants)
		p.At(app.Configure, p.createLocalSecrets)
	}

	if p.Public() {
		p.At(app.Configure, p.openAccounts)
		p.At(app.Configure, p.addTokenVerifier)
	}

	if p.Has(config.RoleProject, config.RoleAPI, role) {
		p.At(app.Connect, func(ctx context.Context) error {
			return accountdb.Migrate(ctx, p.Settings.Postgres.Database(), p.Settings.General.Prefix)
		})
	}

	if p.Has(config.RoleAPI) {
		p.At(app.Serve, p.startErasingSubjects)
	}

	if p.Has(role) {
		p.At(app.Configure, p.prepareIdentity)
		p.At(app.Serve, p.serveIdentity)
		if p.Local && (p.Standalone || p.cfg.SamplePassword != "") {
			p.addSampleUsers()
		}
	}

	return nil
}

// startErasingSubjects starts to erase the personal data of erased users in the application's streams, if the program
// has personal fields.
func (p *process) startErasingSubjects(context.Context) error {
	if p.EraseSubject != nil {
		queue := erasures.Queue{DB: p.Store.Pool(), Erase: p.EraseSubject, Log: p.Log}
		p.GoWhenReady("personal data of erased users", queue.Run)
	}

	return nil
}

// createLocalSecrets creates the keys and the mail folder of a local process (one with the embedded Kafka), unless they
// are configured.
func (p *process) createLocalSecrets(context.Context) error {
	cfg := p.cfg
	root := p.Settings.General.Data
	if cfg.PublicURL == "" && p.URL == "" {
		p.Log.Warn(
			"links in mails lead to http://localhost: set accounts.Config.PublicURL to the address of your server")
	}

	cfg.PublicURL = cmp.Or(cfg.PublicURL, p.URL, "http://localhost")
	if err := p.Secret(&cfg.Keys, keysFile, "dev:"); err != nil {
		return err
	}

	if cfg.TokenKeys == "" {
		cfg.TokenKeys = filepath.Join(root, datadir.Secrets, tokenKeysDir)
		if err := datadir.Claim(p.Settings, datadir.Secrets); err != nil {
			return err
		}

		if err := token.EnsureKey(cfg.TokenKeys, "dev"); err != nil {
			return err
		}
	}

	if cfg.Outbox == "" && cfg.SMTPAddr == "" {
		cfg.Outbox = filepath.Join(root, datadir.Outbox)
		return datadir.Claim(p.Settings, datadir.Outbox)
	}

	return nil
}

// openAccounts creates the connection pool for the accounts, for roles that authenticate users. The pool is separate
// from the pool for read models. openAccounts does not connect yet and requires no write access, so the "gateway" role
// can use a read-only database user.
func (p *process) openAccounts(ctx context.Context) error {
	cfg, err := accountdb.PoolConfig(p.Settings.Postgres.Database())
	if err != nil {
		return err
	}

	pgschema.ReleaseIdle(cfg)
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}

	p.Group.Defer("PostgreSQL connections for accounts", pool.Close)
	p.db = accountdb.New(pool, p.Settings.General.Prefix, nil)
	return nil
}

// addTokenVerifier makes the process accept access tokens, if the process has the token keys or can fetch them.
func (p *process) addTokenVerifier(context.Context) (err error) {
	var keys token.Source
	switch settings := p.Settings; {
	case p.cfg.TokenKeys != "":
		if p.tokenKeys, err = token.OpenFolder(p.cfg.TokenKeys, p.Log); err != nil {
			return settings.InvalidValue("identity.token_keys", err)
		}

		p.Group.Go(lifecycle.Last, "signing keys", p.tokenKeys.Run)
		keys = p.tokenKeys
	case p.cfg.JWKS != "":
		keys, err = token.NewRemote(token.RemoteConfig{URL: p.cfg.JWKS, PlainHTTP: p.cfg.JWKSPlainHTTP})
		if errors.Is(err, token.ErrPlainHTTP) {
			err = fmt.Errorf("%w; in a network that you trust, permit it with %s",
				err, settings.Name("identity.jwks_plain_http"))
		}

		if err != nil {
			return settings.InvalidValue("identity.jwks_url", err)
		}
	default:
		return nil
	}

	p.identityConfig.Verifier, err = token.NewVerifier(token.VerifierConfig{
		Issuer:   p.cfg.Issuer,
		Audience: audience,
		Keys:     keys,
	})
	if err != nil {
		return p.Settings.InvalidValue("identity.issuer", err)
	}

	verifier := identity.Verifier{Tokens: p.identityConfig.Verifier, Sessions: p.db, Tenant: p.cfg.DevTenant}
	p.Verifiers = append(p.Verifiers, verifier)
	return nil
}

// prepareIdentity reads the settings of the "identity" role.
func (p *process) prepareIdentity(context.Context) (err error) {
	cfg := p.cfg
	attempts := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cqrsflow_authentication_attempts_total",
		Help: "Authentication attempts, by factor and result: succeeded, failed, refused, or withdrawn if nothing " +
			"could be verified.",
	}, []string{"factor", "result"})
	serviceConfig := identity.Config{
		Keys:                p.tokenKeys.Keys,
		Verifier:            p.identityConfig.Verifier,
		Product:             cfg.Product,
		PublicURL:           cfg.PublicURL,
		Roles:               cfg.Roles,
		Proxies:             p.Proxies(),
		SessionLifetime:     cfg.Lifetime,
		SessionIdle:         cfg.Idle,
		WithoutSecondFactor: !*cfg.SecondFactor,
		Logger:              p.Log,
		OnAttempt:           func(factor, result string) { attempts.WithLabelValues(factor, result).Inc() },
	}
	if serviceConfig.Secrets, err = secret.ParseKeys(cfg.Keys); err != nil {
		return p.Settings.InvalidValue("identity.keys", err)
	}

	serviceConfig.Passwords, err = password.NewPool(password.Config{Concurrent: cfg.MaxConcurrentHashes})
	if err != nil {
		return err
	}

	serviceConfig.Issuer, err = token.NewIssuer(token.IssuerConfig{
		Issuer:   cfg.Issuer,
		Audience: audience,
		Keys:     p.tokenKeys.Keys,
	})
	if err != nil {
		return p.Settings.InvalidValue("identity.issuer", err)
	}

	if serviceConfig.Mailer, err = p.newMailer(); err != nil {
		return err
	}

	p.identityConfig = serviceConfig
	return p.Register(attempts)
}

// newMailer returns a mailer that writes to the outbox folder if that folder is configured, and that uses SMTP
// otherwise.
func (p *process) newMailer() (mailer mail.Mailer, err error) {
	cfg := p.cfg
	settingKey := "identity.outbox"
	if cfg.Outbox != "" {
		mailer, err = mail.NewOutbox(cfg.Outbox, cfg.MailFrom)
	} else {
		settingKey = "identity.smtp.addr"
		mailer, err = mail.NewSMTP(mail.SMTPConfig{
			Addr:       cfg.SMTPAddr,
			From:       cfg.MailFrom,
			Username:   cfg.SMTPUsername,
			Password:   secret.Of(cfg.SMTPPassword),
			Encryption: mail.Encryption(cfg.SMTPEncryption),
		})
	}

	if err != nil {
		return nil, fmt.Errorf("%w: %s, with %s: %w", event.ErrConfig, p.Settings.Name(settingKey),
			p.Settings.Name("identity.mail_from"), err)
	}

	return mailer, nil
}

// serveIdentity starts the "identity" role, where users register and log in.
func (p *process) serveIdentity(context.Context) (err error) {
	serviceConfig := p.identityConfig
	serviceConfig.Accounts = p.db
	serviceConfig.Recorder = p.Consumers()
	serviceConfig.Commands = p.As(identity.ServiceName)
	if p.Policies != nil {
		serviceConfig.Access = p.Policies
	}

	if serviceConfig.Authenticate, err = p.Authenticate(); err != nil {
		return err
	}

	if p.service, err = identity.New(serviceConfig); err != nil {
		return err
	}

	p.Group.Go(lifecycle.Intake, role, func(ctx context.Context) error {
		err := p.service.Run(ctx)
		if ctx.Err() != nil {
			// The last requests may have started background tasks, such as mails. Some tasks publish commands, so
			// they must end before the publisher and the processor stop.
			p.AwaitRequests()
			p.service.Wait()
		}

		return err
	})
	p.Mount(role, p.service, identity.Paths...)
	operator := p.service.Operator()
	for _, path := range identity.OperatorPaths {
		p.Ops.Handle(path, operator)
	}

	return nil
}
