package app

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/app/catalog"
	"github.com/cqrsflow/cqrsflow/internal/app/metrics"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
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
		p := &Process{
			Settings: settings,
			Group:    lifecycle.New(lifecycle.Config{}),
			Program:  orders(t),
			Log:      slog.New(slog.NewTextHandler(&log, nil)),
			metrics:  metrics.New(),
		}
		p.Settings.Roles.Roles = []string{config.RoleAPI}
		p.Settings.Policies.Mode = tc.mode
		p.Settings.Principals.Keys = tc.keys
		if err := p.readPolicies(); err != nil {
			t.Fatal(err)
		}
		if (p.Policies != nil) != tc.enforced || strings.Contains(log.String(), "level=WARN") == tc.enforced {
			t.Errorf("%+v: enforced is %v\n%s", tc, p.Policies != nil, log.String())
		}
		if tc.mode == "off" && p.signer("cli") == nil || tc.keys == "" && p.Keys != nil {
			t.Errorf("%+v: the signer is %v, and the keys for requests are %v", tc, p.signer("cli"), p.Keys)
		}
	}
}

func TestRouteWithoutPermissionsIsReported(t *testing.T) {
	for service, want := range map[string]bool{"signer": false, "singer": true, "": false} {
		t.Run(service, func(t *testing.T) {
			var log strings.Builder
			settings, _ := config.Load(config.Input{})
			settings.Roles.Roles = []string{config.RoleAPI}
			p := &Process{
				Settings: settings,
				Group:    lifecycle.New(lifecycle.Config{}),
				Program:  orders(t),
				Log:      slog.New(slog.NewTextHandler(&log, nil)),
				metrics:  metrics.New(),
			}
			p.Program.Routes = []routeapi.Route{{Method: "POST", Path: "/hook", Public: true, Service: service}}
			p.Program.Policies = []string{
				`@id("hook") permit (principal == Service::"signer", action == Action::"order.v1.PayOrder", resource);`,
			}
			if err := p.readPolicies(); err != nil {
				t.Fatal(err)
			}

			if got := strings.Contains(log.String(), `route="POST /hook"`); got != want {
				t.Errorf("got the log %q, want a warning: %v", log.String(), want)
			}
		})
	}
}

// The generated policy is valid for every legal name of a field or a reactor.
func TestPolicyOfAnyName(t *testing.T) {
	program := orders(t).Catalog
	words, err := Vocabulary(program)
	if err != nil {
		t.Fatal(err)
	}

	long := "order.theVeryLongNameOfAFieldThatSaysWhenSomebodyHasToBeRemindedOfSomething"
	var sources []policy.Source
	for _, name := range []string{
		"order.remindAt", "order.remind_at2", "order.URLExpiresAt", "order._x", long + "1",
		long + "2",
	} {
		sources = append(sources, permitCommands("react", "deadline", name, "order.v1.PayOrder"))
	}

	if _, err := policy.Parse(words, sources); err != nil {
		t.Error(err)
	}
}

func orders(t *testing.T) *Program {
	t.Helper()
	p, err := NewProgram(PartOf(catalog.Entry{Type: shoptest.Order}))
	if err != nil {
		t.Fatal(err)
	}

	return p
}
