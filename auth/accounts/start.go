package accounts

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"path/filepath"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/accountdb"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/erasures"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/identity"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/password"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// audience is the claim aud of access tokens.
const audience = "cqrsflow"

// open reads the settings and keys that the roles of this process need for accounts.
func open(ctx context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	cfg := config.Of[Config](env.Settings)
	if env.Local {
		if err := requireTenants(prog, env.Settings, cfg); err != nil {
			return program.Extension{}, err
		}

		if err := createLocalSecrets(env, cfg); err != nil {
			return program.Extension{}, err
		}
	}

	var extension program.Extension
	if env.Has(config.RoleProject, config.RoleAPI, role) {
		extension.Connect = func(ctx context.Context) ([]string, error) {
			return nil, accountdb.Migrate(ctx, env.Settings.Postgres.Database(), env.Settings.General.Prefix)
		}
	}

	if !env.Public() {
		return extension, nil
	}

	db, err := openAccounts(ctx, env)
	if err != nil {
		return program.Extension{}, err
	}

	tokens, err := openTokens(env, cfg)
	if err != nil {
		return program.Extension{}, err
	}

	if tokens.verifier != nil {
		extension.Verifier = identity.Verifier{Tokens: tokens.verifier, Sessions: db, Tenant: cfg.DevTenant}
	}

	var identityConfig identity.Config
	if env.Has(role) {
		if identityConfig, err = readIdentityConfig(env, cfg, db, tokens); err != nil {
			return program.Extension{}, err
		}
	}

	extension.Serve = func(_ context.Context, services *program.Services) (program.Served, error) {
		return serve(services, cfg, identityConfig)
	}
	return extension, nil
}

// serve starts the work of the accounts in the roles "identity" and "api". Only the former uses identityConfig.
func serve(services *program.Services, cfg *Config, identityConfig identity.Config) (served program.Served, err error) {
	if services.Has(role) {
		if served, err = serveIdentity(services, cfg, identityConfig); err != nil {
			return program.Served{}, err
		}
	}

	if services.Has(config.RoleAPI) && services.Program.HasPersonalFields() {
		startErasingSubjects(services)
	}

	served.API.Problems = identity.Problems()
	return served, nil
}

// startErasingSubjects starts to erase the personal data of erased users in the application's streams.
func startErasingSubjects(services *program.Services) {
	erase := func(ctx context.Context, subject string) error {
		return services.Vault.EraseSubject(ctx, services, subject)
	}
	queue := erasures.Queue{DB: services.Consumers.Store.Pool(), Erase: erase, Log: services.Log}
	services.GoWhenReady("personal data of erased users", queue.Run)
}

// createLocalSecrets creates the keys and the mail folder of a local process (one with the embedded Kafka), unless they
// are configured.
func createLocalSecrets(env *process.Env, cfg *Config) error {
	root := env.Settings.General.Data
	if cfg.PublicURL == "" && env.URL == "" {
		env.Log.Warn(
			"links in mails lead to http://localhost: set accounts.Config.PublicURL to the address of your server")
	}

	cfg.PublicURL = cmp.Or(cfg.PublicURL, env.URL, "http://localhost")
	if err := env.Secret(&cfg.Keys, keysFile, "dev:"); err != nil {
		return err
	}

	if cfg.TokenKeys == "" {
		cfg.TokenKeys = filepath.Join(root, datadir.Secrets, tokenKeysDir)
		if err := datadir.Claim(env.Settings, datadir.Secrets); err != nil {
			return err
		}

		if err := token.EnsureKey(cfg.TokenKeys, "dev"); err != nil {
			return err
		}
	}

	if cfg.Outbox == "" && cfg.SMTPAddr == "" {
		cfg.Outbox = filepath.Join(root, datadir.Outbox)
		return datadir.Claim(env.Settings, datadir.Outbox)
	}

	return nil
}

// openAccounts creates the connection pool for the accounts, for roles that authenticate users. The pool is separate
// from the pool for read models. openAccounts does not connect yet and requires no write access, so the "gateway" role
// can use a read-only database user.
func openAccounts(ctx context.Context, env *process.Env) (*accountdb.Store, error) {
	cfg, err := accountdb.PoolConfig(env.Settings.Postgres.Database())
	if err != nil {
		return nil, err
	}

	pg.ReleaseIdle(cfg)
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}

	env.Group.Defer("PostgreSQL connections for accounts", pool.Close)
	return accountdb.New(pool, env.Settings.General.Prefix, nil), nil
}

// accessTokens contains what a process needs for access tokens.
type accessTokens struct {
	// folder signs and verifies tokens. It is nil if no key folder is configured.
	folder *token.Folder
	// verifier is nil if the process neither has the keys nor can fetch them.
	verifier *token.Verifier
}

// openTokens opens the keys of access tokens, if the process has them or can fetch them.
func openTokens(env *process.Env, cfg *Config) (tokens accessTokens, err error) {
	var keys token.Source
	switch settings := env.Settings; {
	case cfg.TokenKeys != "":
		if tokens.folder, err = token.OpenFolder(cfg.TokenKeys, env.Log); err != nil {
			return tokens, settings.InvalidValue("identity.token_keys", err)
		}

		env.Group.Go(lifecycle.Last, "signing keys", tokens.folder.Run)
		keys = tokens.folder
	case cfg.JWKS != "":
		if keys, err = openRemoteKeys(env, cfg.JWKS); err != nil {
			return tokens, err
		}
	default:
		return tokens, nil
	}

	tokens.verifier, err = token.NewVerifier(token.VerifierConfig{
		Issuer:   cfg.Issuer,
		Audience: audience,
		Keys:     keys,
	})
	if err != nil {
		return tokens, env.Settings.InvalidValue("identity.issuer", err)
	}

	return tokens, nil
}

// readIdentityConfig reads the settings of the "identity" role.
func readIdentityConfig(
	env *process.Env, cfg *Config, db *accountdb.Store, tokens accessTokens,
) (_ identity.Config, err error) {
	attempts := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "cqrsflow_authentication_attempts_total",
		Help: "Authentication attempts, by factor and result: succeeded, failed, refused, or withdrawn if nothing " +
			"could be verified.",
	}, []string{"factor", "result"})
	serviceConfig := identity.Config{
		Keys:                tokens.folder.Keys,
		ProofKeys:           proofKeys(env.Settings),
		Verifier:            tokens.verifier,
		Accounts:            db,
		Product:             cfg.Product,
		PublicURL:           cfg.PublicURL,
		Roles:               cfg.Roles,
		Proxies:             env.Proxies(),
		SessionLifetime:     cfg.Lifetime,
		SessionIdle:         cfg.Idle,
		WithoutSecondFactor: !*cfg.SecondFactor,
		Logger:              env.Log,
		OnAttempt:           func(factor, result string) { attempts.WithLabelValues(factor, result).Inc() },
	}
	if serviceConfig.Secrets, err = secret.ParseKeys(cfg.Keys); err != nil {
		return identity.Config{}, env.Settings.InvalidValue("identity.keys", err)
	}

	serviceConfig.Passwords, err = password.NewPool(password.Config{Concurrent: cfg.MaxConcurrentHashes})
	if err != nil {
		return identity.Config{}, err
	}

	serviceConfig.Issuer, err = token.NewIssuer(token.IssuerConfig{
		Issuer:   cfg.Issuer,
		Audience: audience,
		Keys:     tokens.folder.Keys,
	})
	if err != nil {
		return identity.Config{}, env.Settings.InvalidValue("identity.issuer", err)
	}

	if err := configureMails(env, cfg, &serviceConfig); err != nil {
		return identity.Config{}, err
	}

	return serviceConfig, env.Register(attempts)
}

// serveIdentity starts the "identity" role, where users register and log in.
func serveIdentity(services *program.Services, cfg *Config, serviceConfig identity.Config) (program.Served, error) {
	serviceConfig.Recorder = services.Consumers.Admin
	serviceConfig.Commands = services.Senders.ForService(identity.ServiceName)
	serviceConfig.Authenticate = services.Authenticate
	if services.Policies != nil {
		serviceConfig.Access = services.Policies
	}

	service, err := identity.New(serviceConfig)
	if err != nil {
		return program.Served{}, err
	}

	services.Group.Go(lifecycle.Intake, role, func(ctx context.Context) error {
		err := service.Run(ctx)
		if ctx.Err() != nil {
			// The last requests may have started background tasks, such as mails. Some tasks publish commands, so
			// they must end before the publisher and the processor stop.
			services.AwaitRequests()
			service.Wait()
		}

		return err
	})

	served := program.Served{
		Backends:         map[string]http.Handler{identity.Backend: service},
		OnOperationsPort: map[string]http.Handler{},
	}
	forOperators := service.Operator()
	for _, path := range identity.OperatorPaths {
		served.OnOperationsPort[path] = forOperators
	}

	if services.Local && (services.Standalone || cfg.SamplePassword != "") {
		served.Finish = addSampleUsers(services, cfg, service)
	}

	return served, nil
}
