// Package console is the web console, at /console: streams with their events and past states, lists and full-text
// search, forms for commands, consumer lag, the dead-letter queue, users and experiments. The console keeps its tokens
// in an encrypted cookie, and has neither storage nor permissions of its own: every page shows the data that the HTTP
// API returns to the user. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/monitoring.md#the-console.
//
// Users log in with an account (package accounts) or with a provider (package oidc), or [cqrsflow.Config.Authenticate]
// identifies them. An application with its own router must route requests for "/console/" to the App. With the accounts
// feature, it must also route "/account/" to the App.
package console

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"net/http"
	"slices"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Config configures the console. If a field is not set, its value comes from its environment variable or from the
// configuration file. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
type Config struct {
	// Keys encrypt the cookies of the console. The format is "<id>:<base64 of 32 bytes>". Separate several keys with
	// commas, and put the current key first. All processes need the same keys.
	Keys string `key:"console.keys" secret:"true" format:"keys" help:"Keys that encrypt the console's cookies, the same in all processes: <id>:<base64 of 32 bytes>, … The first one encrypts; the others only decrypt. Without them, there is no console, unless the application has its own login. 'cqrsflow dev' creates one."`
}

const keysFile = "console-keys"

// Part adds the console, with the default configuration.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name:      "console",
		Endpoints: endpoints(),
		Open:      open,
		Settings: config.Section{
			Title:  "Console",
			Struct: c,
			About: "The web console at /console (console.Part), in the role 'gateway' or, in an application without " +
				"one, 'api': docs/guides/monitoring.md#the-console.",
		},
		CommandLine: program.CommandLineHooks{
			Keys: func(dir, id string) ([]string, error) { return program.MakeKey(dir, keysFile, id) },
		},
	})
}

func open(_ context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	if !servesConsole(prog, env) {
		return program.Extension{}, nil
	}

	return program.Extension{Serve: serve}, nil
}

// servesConsole reports whether this process serves the console. The pages call the API through the public port, so the
// gateway serves them if the application has one.
func servesConsole(prog *program.Program, env *process.Env) bool {
	if prog.Feature("gateway") != nil {
		return env.Has("gateway")
	}

	return env.Has(config.RoleAPI)
}

// serve returns the pages of the console as a backend.
func serve(_ context.Context, services *program.Services) (program.Served, error) {
	s := services.Settings
	c := pages.Config{
		API: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// The port is served just before the start ends. If the wait fails, ServeHTTP responds with 503.
			_ = services.App.AwaitStart(r.Context())
			services.App.ServeHTTP(w, r)
		}),
		Login:              services.Login,
		WithoutAccounts:    !services.Has("identity") && !s.Has("gateway.identity"),
		WithoutExperiments: services.Program.Feature("experiments") == nil,
		Product:            s.Text("identity.product"),
		Logger:             services.Log,
	}
	for _, v := range services.Verifiers {
		if oidc, ok := v.(interface{ Providers() []*token.Provider }); ok {
			c.Providers = slices.DeleteFunc(slices.Clone(oidc.Providers()), func(provider *token.Provider) bool {
				return provider.Console == nil
			})
		}
	}

	keys := &config.Of[Config](s).Keys
	if err := services.Secret(keys, keysFile, "dev:"); err != nil {
		return program.Served{}, err
	}

	// If Config.Authenticate is the only login, no cookie has to outlive the process, so a temporary key is enough.
	if *keys == "" && c.Login != nil && c.WithoutAccounts && len(c.Providers) == 0 {
		*keys = "own:" + base64.StdEncoding.EncodeToString([]byte(rand.Text()+rand.Text()))
	}

	if *keys == "" {
		services.Log.Info("there is no console without keys for its cookies", "setting", s.Name("console.keys"))
		return program.Served{}, nil
	}

	var err error
	if c.Keys, err = secret.ParseKeys(*keys); err != nil {
		return program.Served{}, s.InvalidValue("console.keys", err)
	}

	console, err := pages.New(c)
	if err != nil {
		return program.Served{}, err
	}

	return program.Served{Backends: map[string]http.Handler{backend: console}}, nil
}
