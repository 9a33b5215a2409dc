package app

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/accounts"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/secret"
	"github.com/cqrsflow/cqrsflow/services/api"
	"github.com/cqrsflow/cqrsflow/services/gateway"
	"github.com/cqrsflow/cqrsflow/services/gateway/auth"
	"github.com/cqrsflow/cqrsflow/services/identity/token"
)

// openKeys opens the folder of keys for access tokens, for the role identity and for roles that verify with the same
// folder.
func (p *process) openKeys(context.Context) (err error) {
	if p.tokenKeys, err = token.OpenFolder(p.cfg.Identity.TokenKeys, p.log); err != nil {
		return fmt.Errorf("%w: %s: %w", event.ErrConfig, config.Name("identity.token_keys"), err)
	}
	p.group.Go(lifecycle.Last, "signing keys", p.tokenKeys.Run)
	return nil
}

// readProviders reads the providers of OpenID Connect. That happens first, because nothing may start if there is a mistake.
func (p *process) readProviders() (err error) {
	if p.cfg.OIDC.Providers != "" {
		if p.providers, err = token.ReadProviders(p.cfg.OIDC.Providers); err != nil {
			return fmt.Errorf("%s: %w", config.Name("oidc.providers"), err)
		}
	}
	return nil
}

// startPolicies starts to watch the policies' files for changes.
func (p *process) startPolicies(context.Context) error {
	if p.policies != nil {
		p.group.Go(lifecycle.Last, "policies", p.policies.Run)
	}
	return nil
}

// openAccounts opens the accounts, for roles that authenticate users. Their connections are separate from those for read
// models. It does not connect yet, and needs only to read, so that the role gateway can have a database user that cannot
// write.
func (p *process) openAccounts(ctx context.Context) error {
	cfg, err := accounts.PoolConfig(p.cfg.Postgres.URL)
	if err != nil {
		return fmt.Errorf("%s: %w", config.Name("postgres.url"), err)
	}
	postgres.ReleaseIdle(cfg)
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return fmt.Errorf("%w: PostgreSQL pool: %w", event.ErrConfig, err)
	}
	p.group.OnClose("PostgreSQL connections for accounts", func() error { pool.Close(); return nil })
	p.accounts = accounts.New(pool, p.cfg.General.Prefix, nil)
	return nil
}

// authenticator authenticates requests on the public port: users, with the keys of this process or fetched ones, those of
// other providers, and the operator's token.
func (p *process) authenticator() (gateway.Authenticator, error) {
	c := &p.cfg.Identity
	made := auth.Config{Operator: secret.Of(p.cfg.Client.Token), Service: CommandLine}
	if p.cfg.Client.Token == "" {
		made.Service = ""
	}
	var keys token.Source
	switch {
	case p.tokenKeys != nil:
		keys = p.tokenKeys
	case c.JWKS != "":
		remote, err := token.NewRemote(token.RemoteConfig{URL: c.JWKS, PlainHTTP: c.JWKSPlainHTTP})
		if errors.Is(err, token.ErrPlainHTTP) {
			return nil, fmt.Errorf("%s: %w; in a network that you trust, permit it with %s", config.Name("identity.jwks_url"), err, config.Name("identity.jwks_plain_http"))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", config.Name("identity.jwks_url"), err)
		}
		keys = remote
	case p.cfg.Client.Token == "" && len(p.providers) == 0:
		return nil, fmt.Errorf("%w: callers cannot be authenticated: without the role identity, the roles gateway and api need %s, or %s and %s, or %s, or at least %s",
			event.ErrConfig, config.Name("oidc.providers"), config.Name("identity.issuer"), config.Name("identity.jwks_url"), config.Name("identity.token_keys"), config.Name("token"))
	}
	if keys != nil && p.accounts == nil { // nobody could tell whether a session still counts
		return nil, fmt.Errorf("%w: %s and %s are for cqrsflow's own accounts, which this program does not have: add cqrsflow.Accounts() to it, or name the issuer in %s",
			event.ErrConfig, config.Name("identity.token_keys"), config.Name("identity.jwks_url"), config.Name("oidc.providers"))
	}
	if keys != nil || len(p.providers) > 0 {
		cfg := token.VerifierConfig{Providers: p.providers}
		if keys != nil {
			cfg.Issuer, cfg.Audience, cfg.Keys = c.Issuer, audience, keys
		}
		v, err := token.NewVerifier(cfg)
		if err != nil {
			return nil, fmt.Errorf("%s, %s: %w", config.Name("identity.issuer"), config.Name("oidc.providers"), err)
		}
		made.Users = v
		if p.accounts != nil { // a nil *Store would not be a nil interface
			made.Sessions = p.accounts
		}
	}
	b, err := auth.New(made)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", config.Name("token"), err)
	}
	return b, nil
}

// authenticate returns the API's authentication. It accepts the principal from the gateway in front of it, or a token.
func (p *process) authenticate() (api.Authenticate, error) {
	if p.trusted != nil {
		return p.trusted, nil
	}
	a, err := p.authenticator()
	if err != nil {
		return nil, err
	}
	return func(r *http.Request) (context.Context, error) {
		if principal.FromContext(r.Context()).Kind != principal.Anonymous {
			return r.Context(), nil
		}
		caller, err := a.Authenticate(r.Context(), r)
		return principal.NewContext(r.Context(), caller.Principal), err
	}, nil
}
