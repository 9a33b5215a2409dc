package api_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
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
		"no policy":        {Access: apitest.Policies(t)},
		"any principal":    {Access: apitest.Policies(t, `@id("all") permit (principal, action, resource);`)},
		"read":             {apitest.Policies(t, read), read},
		"history":          {apitest.Policies(t, history), history},
		"pay":              {apitest.Policies(t, pay), pay},
	} {
		t.Run(name, func(t *testing.T) {
			f := apitest.New(t, func(c *apitest.Setup) {
				c.Authenticate = rejectAll
				c.Access = tc.Access
			})
			for _, request := range requests {
				want := http.StatusUnauthorized
				if request.needs == tc.policy {
					want = request.status
				}

				r := f.Do(request.method, request.path, "")
				if r.Status != want {
					t.Errorf("%s: %d, want %d: %s", request.path, r.Status, want, r.Body)
				}
				if r.Status == http.StatusUnauthorized && r.Header.Get("WWW-Authenticate") == "" {
					t.Errorf("%s: WWW-Authenticate is missing", request.path)
				}

				if r := f.As("invalid", request.method, request.path, ""); r.Status != http.StatusUnauthorized {
					t.Errorf("%s with an invalid token: %d, want 401", request.path, r.Status)
				}
			}
		})
	}

	t.Run("rejected commands of other anonymous callers", func(t *testing.T) {
		f := apitest.New(t, func(c *apitest.Setup) {
			c.Authenticate = rejectAll
			c.Access = apitest.Policies(t, read)
		})
		f.History.StoredOutcome = wire.Outcome{Aggregate: "order", Stream: "o1", CommandID: "k", Kind: event.Rejected}
		if r := f.Do(http.MethodGet, "/v1/orders/o1/commands/k", ""); r.Status != http.StatusNotFound {
			t.Errorf("%d, want 404: %s", r.Status, r.Body)
		}
	})
}

// A program's own login reports a visitor by the zero principal, not by an error.
func TestAnonymousCallersOfAForeignLoginAreAskedToLogIn(t *testing.T) {
	const read = `@id("read") permit (principal is Anonymous, action == Action::"orders.read", resource);`
	f := apitest.New(t, func(c *apitest.Setup) {
		c.Access = apitest.Policies(t, read)
		c.ForeignLogin = true
		c.Authenticate = func(r *http.Request) (context.Context, error) {
			return principal.NewContext(r.Context(), principal.Principal{}), nil
		}
	})

	for path, want := range map[string]int{"/v1/orders": http.StatusOK, "/v1/customers": http.StatusUnauthorized} {
		if r := f.Do(http.MethodGet, path, ""); r.Status != want {
			t.Errorf("%s: %d, want %d: %s", path, r.Status, want, r.Body)
		}
	}
}
