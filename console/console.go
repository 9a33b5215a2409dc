// Package console is the web console, at /console: streams with their events and past states, lists and full-text
// search, forms for commands, consumer lag, the dead-letter queue, users and experiments. It has no permissions of its
// own: every page shows what the HTTP API returns to the user. docs/console.md describes it.
//
// Users log in with an account (package accounts), with a provider (package oidc), or are whoever
// cqrsflow.Config.Authenticate says. A program with a router of its own passes "/console/" to the App, and with
// accounts also "/account/".
package console

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"slices"

	_ "embed"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/console/internal/pages"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/internal/security/token"
)

// Config configures the console. A field that is zero is read from its variable or the file: see docs/configuration.md.
type Config struct {
	Keys string `key:"console.keys" secret:"true" format:"keys" help:"Keys that encrypt the console's cookies, the same in all processes: <id>:<base64 of 32 bytes>, … The first one encrypts; the others only decrypt. Without them, there is no console, unless the program has a login of its own. 'cqrsflow dev' creates one."`
}

//go:embed routes.yaml
var routes string

const keysFile = "console-keys"

// Part adds the console, with the default configuration.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is the function [Part] with this configuration.
func (c Config) Part() cqrsflow.Part {
	return app.FeaturePart[cqrsflow.Part](app.Feature{
		Name:   "console",
		Routes: routes,
		Keys:   func(dir, id string) ([]string, error) { return app.MakeKey(dir, keysFile, id) },
		Start: func(p *app.Process) error {
			// Pages call the API through the public port, so they are served where the gateway is, if the program has
			// one.
			if p.Has("gateway") || p.Program.Feature("gateway") == nil && p.Has(config.RoleAPI) {
				p.At(app.Serve, func(context.Context) error { return mount(p) })
			}

			return nil
		},
		Settings: config.Section{
			Title:  "Console",
			Struct: c,
			About: "The web console at /console (console.Part), in the role 'gateway' or, in a program without " +
				"one, 'api': docs/console.md.",
		},
	})
}

func mount(p *app.Process) error {
	s := p.Settings
	c := pages.Config{
		API: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.Handler.ServeHTTP(w, r)
		}),
		Login:              p.Login,
		WithoutAccounts:    !p.Has("identity") && !s.Has("gateway.identity"),
		WithoutExperiments: p.Program.Feature("experiments") == nil,
		Product:            s.Text("identity.product"),
		Logger:             p.Log,
	}
	for _, v := range p.Verifiers {
		if oidc, ok := v.(interface{ Providers() []*token.Provider }); ok {
			c.Providers = slices.DeleteFunc(slices.Clone(oidc.Providers()), func(p *token.Provider) bool {
				return p.Console == nil
			})
		}
	}

	keys := &config.Of[Config](s).Keys
	if err := p.Secret(keys, keysFile, "dev:"); err != nil {
		return err
	}

	// no cookie has to outlive the process
	if *keys == "" && c.Login != nil && c.WithoutAccounts && len(c.Providers) == 0 {
		*keys = "own:" + base64.StdEncoding.EncodeToString([]byte(rand.Text()+rand.Text()))
	}

	if *keys == "" {
		p.Log.Info("there is no console without keys for its cookies", "setting", s.Name("console.keys"))
		return nil
	}

	var err error
	if c.Keys, err = secret.ParseKeys(*keys); err != nil {
		return s.Wrong("console.keys", err)
	}

	console, err := pages.New(c)
	if err != nil {
		return err
	}

	p.Mount("console", console, pages.Root, pages.Root+"/", pages.Links+"/")
	return nil
}
