package app

import (
	"cmp"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// readPolicies reads the keys that sign principals, and the policies. It runs early, because no role may start if a
// policy contains a mistake.
func readPolicies(
	prog *program.Program, host *process.Host, reloaded func(used bool),
) (result process.Authorization, err error) {
	if result.Keys, err = host.Settings.Principals.Keyring(); err != nil {
		return result, err
	}

	settings := &host.Settings.Policies
	result.CommandKeys = result.Keys
	if settings.Mode == "off" {
		// Without policies, keys are optional.
		result.CommandKeys = cmp.Or(result.Keys, signature.Unkeyed())
		if host.Public() {
			host.Log.Warn("no policies are enforced: anyone who has a token may do and see everything",
				"setting", host.Settings.Name("policy.mode"))
		}

		return result, nil
	}

	vocabulary, err := program.Vocabulary(prog.Catalog)
	if err != nil {
		return result, err
	}

	result.Policies, err = policy.New(policy.Config{
		Vocabulary: vocabulary,
		Dir:        settings.Dir,
		BuiltIn:    program.BuiltInPolicies(prog),
		Anonymous:  settings.AnonymousRoles,
		Reloaded:   reloaded,
		Logger:     host.Log,
	})
	if err != nil {
		return result, err
	}

	if host.Has(config.RoleAPI) && result.Policies.PermitsAnonymous() {
		host.Log.Warn("the policies permit anonymous callers, so the HTTP API accepts some requests without a token",
			"anonymousRoles", settings.AnonymousRoles)
	}

	if host.Has(config.RoleAPI) {
		warnOfUnpermittedRoutes(prog, result.Policies, host.Log)
	}

	host.Group.Go(lifecycle.Last, "policies", result.Policies.Run) // Run reloads the policies when their files change.
	return result, nil
}

// warnOfUnpermittedRoutes logs each route that acts as a service without any permission. That is not an error, because
// the route may need no permission, and policies can be added while the process runs.
func warnOfUnpermittedRoutes(prog *program.Program, policies *policy.Engine, log *slog.Logger) {
	for _, route := range prog.Routes {
		service := principal.Principal{Kind: principal.Service, ID: route.Service}
		if route.Service == "" || policies.PermitsAnything(service) {
			continue
		}

		log.Warn("no policy permits anything to the service of a route, so its commands and reads will fail; "+
			"check the name in cqrsflow.AsService, or add a policy for the service",
			"route", route.Pattern(), "service", route.Service)
	}
}

// warnIfSubscribersCannotSign logs a warning if the process lacks the keys for commands. That is not an error, because
// most subscribers send no commands, and a process without the keys cannot forge any.
func warnIfSubscribersCannotSign(prog *program.Program, env *process.Env) {
	needsKeys := env.Policies != nil || len(prog.Prepares) > 0
	runsSubscribers := env.Has(config.RoleProject) && len(prog.Subscribers) > 0
	if runsSubscribers && env.Keys == nil && needsKeys {
		env.Log.Warn("this process has no keys to sign commands, so every command or erasure of a subscriber will fail",
			"setting", env.Settings.Name("principal.keys"))
	}
}

// warnOfDeniedPublicQueries logs the public queries that need a login nevertheless. This is not an error, because an
// operator may remove a policy to close a query.
func warnOfDeniedPublicQueries(prog *program.Program, env *process.Env) {
	for path, action := range prog.PublicQueries() {
		if env.Policies == nil || env.Policies.PublicScope(principal.Principal{}, action).IsNone() {
			env.Log.Warn(
				"a public query needs a login until an enforced policy permits its action to anonymous callers",
				"path", path, "action", action)
		}
	}
}
