package apiserver

import (
	"context"
	"net/http"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// rejectAll is an Authenticate that knows no valid token.
func rejectAll(r *http.Request) (context.Context, error) {
	if r.Header.Get("Authorization") == "" {
		return nil, authn.ErrNoCredentials
	}

	return nil, authn.ErrUnauthenticated
}

func TestAnonymousCallersFollowThePolicies(t *testing.T) {
	const (
		read    = `@id("read") permit (principal is Anonymous, action == Action::"orders.read", resource);`
		history = `@id("history") permit (principal is Anonymous, action == Action::"orders.history", resource);`
		pay     = `@id("pay") permit (principal is Anonymous, action == Action::"order.v1.PayOrder", resource);`
	)
	requests := []struct {
		method, path, needs string
		status              int
	}{
		{http.MethodGet, "/v1/orders", read, 200},
		{http.MethodGet, "/v1/orders?q=x", read, 200},
		{http.MethodGet, "/v1/orders/o1/events", history, 200},
		{http.MethodGet, "/v1/events?correlation=c", history, 200},
		{http.MethodPost, "/v1/orders/o1/pay", pay, 409},
		{http.MethodPost, "/v1/commands", pay, 200},
		{http.MethodGet, "/v1/customers", "another policy", 0},
		{http.MethodGet, "/v1/principal", "a login", 0},
	}

	for name, tc := range map[string]struct {
		Access access.Policies
		policy string
	}{
		"policies are off": {},
		"no policy":        {Access: policies(t)},
		"any principal":    {Access: policies(t, `@id("all") permit (principal, action, resource);`)},
		"read":             {policies(t, read), read},
		"history":          {policies(t, history), history},
		"pay":              {policies(t, pay), pay},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, func(c *setup) {
				c.Authenticate = rejectAll
				c.Access = tc.Access
			})
			for _, request := range requests {
				want := http.StatusUnauthorized
				if request.needs == tc.policy {
					want = request.status
				}

				r := f.do(request.method, request.path, "")
				if r.status != want {
					t.Errorf("%s: %d, want %d: %s", request.path, r.status, want, r.body)
				}
				if r.status == http.StatusUnauthorized && r.header.Get("WWW-Authenticate") == "" {
					t.Errorf("%s: WWW-Authenticate is missing", request.path)
				}

				if r := f.as("invalid", request.method, request.path, ""); r.status != http.StatusUnauthorized {
					t.Errorf("%s with an invalid token: %d, want 401", request.path, r.status)
				}
			}
		})
	}

	t.Run("rejected commands of other anonymous callers", func(t *testing.T) {
		f := newFixture(t, func(c *setup) {
			c.Authenticate = rejectAll
			c.Access = policies(t, read)
		})
		f.history.outcome = wire.Outcome{Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Rejected}
		if r := f.do(http.MethodGet, "/v1/orders/o1/commands/k", ""); r.status != http.StatusNotFound {
			t.Errorf("%d, want 404: %s", r.status, r.body)
		}
	})
}

// A program's own login reports a visitor by the zero principal, not by an error.
func TestAnonymousCallersOfAForeignLoginAreAskedToLogIn(t *testing.T) {
	const read = `@id("read") permit (principal is Anonymous, action == Action::"orders.read", resource);`
	f := newFixture(t, func(c *setup) {
		c.Access = policies(t, read)
		c.ForeignLogin = true
		c.Authenticate = func(r *http.Request) (context.Context, error) {
			return principal.NewContext(r.Context(), principal.Principal{}), nil
		}
	})

	for path, want := range map[string]int{"/v1/orders": http.StatusOK, "/v1/customers": http.StatusUnauthorized} {
		if r := f.do(http.MethodGet, path, ""); r.status != want {
			t.Errorf("%s: %d, want %d: %s", path, r.status, want, r.body)
		}
	}
}
