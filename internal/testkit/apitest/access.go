package apitest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
)

// ByName authenticates by a bearer token of the form "user/role".
func ByName(r *http.Request) (context.Context, error) {
	switch name, role, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), "/"); name {
	case "":
		return nil, errors.New("no token")
	case "down":
		return nil, fmt.Errorf("%w: 10.0.0.7", event.ErrUnavailable)
	default:
		return principal.NewContext(r.Context(), principal.Principal{
			Kind:  principal.User,
			ID:    name,
			Roles: []string{role},
		}), nil
	}
}

// Policies returns the built-in policies and more.
func Policies(t *testing.T, more ...string) *policy.Set {
	t.Helper()
	words, err := policy.NewVocabulary(Types(t), policy.ReadModel{Name: "daily_sales"})
	if err != nil {
		t.Fatal(err)
	}

	sources := []policy.Source{
		{Name: "order", Text: []byte(order.Policies)},
		{Name: "customer", Text: []byte(customer.Policies)},
	}
	for _, s := range policy.Defaults() {
		if !strings.HasSuffix(s.Name, "identity.cedar") { // its aggregates are not registered here
			sources = append(sources, s)
		}
	}

	for _, text := range more {
		sources = append(sources, policy.Source{Name: "more.cedar", Text: []byte(text)})
	}

	set, err := policy.Parse(words, sources)
	if err != nil {
		t.Fatal(err)
	}

	return set
}

// Guarded is a fixture that requires tokens and applies policies.
func Guarded(t *testing.T, more ...string) *Fixture {
	t.Helper()
	set := Policies(t, more...)
	return New(t, func(c *Setup) { c.Authenticate, c.Access = ByName, set })
}
