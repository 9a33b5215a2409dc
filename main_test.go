package cqrsflow_test

import (
	"errors"
	"flag"
	"net/http"
	"testing"

	"go.uber.org/goleak"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

func TestMain(m *testing.M) {
	flag.Parse()

	// ExampleNew starts servers, and an example cannot skip itself.
	if skip := flag.Lookup("test.skip").Value; testing.Short() && skip.String() == "" {
		_ = skip.Set("^ExampleNew$") // any text is valid
	}

	goleak.VerifyTestMain(m, goleak.IgnoreCurrent())
}

// login is the login of a program: whoever names themselves.
func login(r *http.Request) (principal.Principal, error) {
	if name, _, ok := r.BasicAuth(); ok {
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{"customer"}}, nil
	}

	return principal.Principal{}, errors.New("who are you?")
}
