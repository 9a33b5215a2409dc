package app

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// Policies are enforced unless they are turned off, which logs a warning. Commands name their sender even if policies
// are off and there are no keys.
func TestPoliciesAreEnforcedUnlessTurnedOff(t *testing.T) {
	const keys = "a:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	for _, tc := range []struct {
		mode, keys string
		enforced   bool
	}{{"off", "", false}, {"off", keys, false}, {"enforce", keys, true}, {"enforce", "", true}} {
		var log strings.Builder
		settings, _ := config.Load(config.Input{})
		host := &process.Host{
			Settings: settings,
			Group:    lifecycle.New(lifecycle.Config{}),
			Log:      slog.New(slog.NewTextHandler(&log, nil)),
		}
		settings.Roles.Roles = []string{config.RoleAPI}
		settings.Policies.Mode = tc.mode
		settings.Principals.Keys = tc.keys
		authorization, err := readPolicies(orders(t), host, func(bool) {})
		if err != nil {
			t.Fatal(err)
		}

		env := &process.Env{Host: host, Authorization: authorization}
		signer := env.Signer(principal.Principal{Kind: principal.Service, ID: "cli"})
		if (env.Policies != nil) != tc.enforced || strings.Contains(log.String(), "level=WARN") == tc.enforced {
			t.Errorf("%+v: enforced is %v\n%s", tc, env.Policies != nil, log.String())
		}
		if tc.mode == "off" && signer == nil || tc.keys == "" && env.Keys != nil {
			t.Errorf("%+v: the signer is %v, and the keys for requests are %v", tc, signer, env.Keys)
		}
	}
}

func TestRouteWithoutPermissionsIsReported(t *testing.T) {
	for service, want := range map[string]bool{"signer": false, "singer": true, "": false} {
		t.Run(service, func(t *testing.T) {
			var log strings.Builder
			settings, _ := config.Load(config.Input{})
			settings.Roles.Roles = []string{config.RoleAPI}
			host := &process.Host{
				Settings: settings,
				Group:    lifecycle.New(lifecycle.Config{}),
				Log:      slog.New(slog.NewTextHandler(&log, nil)),
			}
			prog := orders(t)
			prog.Routes = []routeapi.Route{{Method: "POST", Path: "/hook", Public: true, Service: service}}
			prog.Policies = []string{
				`@id("hook") permit (principal == Service::"signer", action == Action::"order.v1.PayOrder", resource);`,
			}
			if _, err := readPolicies(prog, host, func(bool) {}); err != nil {
				t.Fatal(err)
			}

			if got := strings.Contains(log.String(), `route="POST /hook"`); got != want {
				t.Errorf("got the log %q, want a warning: %v", log.String(), want)
			}
		})
	}
}

func orders(t *testing.T) *program.Program {
	t.Helper()
	p, err := program.New(program.PartOf(program.Entry{Type: shoptest.Order}))
	if err != nil {
		t.Fatal(err)
	}

	return p
}
