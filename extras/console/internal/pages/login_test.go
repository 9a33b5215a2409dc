package pages_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/console/internal/pages"
)

func TestALoginPageWithoutAFormSaysWhy(t *testing.T) {
	const path, impossible = "/console/login", "Nobody can log in"
	withoutAccounts := func(c *pages.Config) { c.WithoutAccounts = true }
	withCustomLogin := func(c *pages.Config) {
		c.Login = func(*http.Request) (principal.Principal, error) {
			return principal.Principal{}, errors.New("no cookie")
		}
	}

	expectPage(t, newFixture(t, withoutAccounts).get(path), http.StatusOK, impossible, "accounts.Part()")
	expectPage(t, newFixture(t, withoutAccounts, withCustomLogin).get(path), http.StatusOK, "Log in there")
	expectAbsent(t, newFixture(t).get(path), impossible)
}
