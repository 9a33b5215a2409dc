// Package oidc accepts the access tokens (JWTs) of OpenID Connect providers such as Keycloak and Entra ID, and maps
// their claims to roles. It also provides single sign-on for the console.
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/oidc.md describes the file that configures the providers.
package oidc

import (
	"context"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Config configures the oidc feature. If a field is not set, its value comes from its environment variable or from the
// configuration file. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
type Config struct {
	// Providers is the path of the YAML file that lists the providers.
	Providers string `key:"oidc.providers" format:"path" help:"YAML file of the providers whose access tokens are accepted. The roles gateway, api and identity need it."`
}

// Part adds the oidc feature, with the default configuration.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name:       "oidc",
		CheckFiles: checkFiles,
		Prepare:    prepare,
		Open:       open,
		Settings: config.Section{
			Title:  "OpenID Connect",
			Struct: c,
			About: "Keycloak, Entra ID and other providers (oidc.Part), beside or instead of the accounts: " +
				"docs/guides/oidc.md.",
		},
	})
}

func checkFiles(_ *program.Program, settings *config.Settings) error {
	_, err := newVerifier(settings)
	return err
}

func prepare(prog *program.Program, host *process.Host) (program.StartServers, error) {
	return nil, checkFiles(prog, host.Settings)
}

func open(_ context.Context, _ *program.Program, env *process.Env) (program.Extension, error) {
	tokens, err := newVerifier(env.Settings)
	return program.Extension{Verifier: tokens}, err
}

// newVerifier reads the providers, and returns the verifier of their tokens. It returns nil if none are configured.
func newVerifier(settings *config.Settings) (authn.Verifier, error) {
	file := config.Of[Config](settings).Providers
	if file == "" {
		return nil, nil
	}

	providers, err := token.ReadProviders(file)
	if err != nil {
		return nil, settings.InvalidValue("oidc.providers", err)
	}

	tokens, err := token.NewVerifier(token.VerifierConfig{Providers: providers})
	if err != nil {
		return nil, settings.InvalidValue("oidc.providers", err)
	}

	return verifier{tokens, providers}, nil
}

// verifier implements authn.Verifier. It checks only the token, because the providers manage the sessions and roles of
// their users.
type verifier struct {
	tokens    *token.Verifier
	providers []*token.Provider
}

func (v verifier) Verify(ctx context.Context, t secret.Text) (authn.Caller, error) {
	return v.tokens.Caller(ctx, t)
}

// Providers returns the providers. The console calls it to offer single sign-on.
func (v verifier) Providers() []*token.Provider { return v.providers }
