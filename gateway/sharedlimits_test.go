package gateway

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// gatewayProcess returns a program with a gateway, and the settings of a process with only that role.
func gatewayProcess(t *testing.T, parts ...cqrsflow.Part) (*program.Program, *config.Settings) {
	t.Helper()
	prog, err := program.New(append(parts, cqrsflow.Aggregate(order.Aggregate), Part())...)
	require.NoError(t, err)

	settings, err := config.Load(config.Input{Schema: prog.Schema})
	require.NoError(t, err)
	settings.Roles.Roles = []string{role}
	return prog, settings
}

func TestOnlyTheLimitsOfAccountsAreShared(t *testing.T) {
	prog, settings := gatewayProcess(t, accounts.Part())
	assert.Equal(t, []string{"accounts", "guesses"}, routes(prog, settings).SharedLimits())

	prog, settings = gatewayProcess(t)
	assert.Empty(t, routes(prog, settings).SharedLimits(), "without accounts")
}

// A client that floods the login must not block registrations and password resets at its address.
func TestOnlyLoginsCountAsGuesses(t *testing.T) {
	prog, settings := gatewayProcess(t, accounts.Part())
	var paths []string
	for _, rt := range routes(prog, settings).Routes {
		for _, l := range rt.Limits {
			if l.Name == "guesses" {
				paths = append(paths, rt.Path)
			}
		}
	}

	assert.Equal(t, []string{"/v1/auth/login", "/v1/auth/mfa"}, paths)
}

func TestTheReferenceRaisesTheLimitOfLogins(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/security.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```yaml\n(limits:.*?)```").FindSubmatch(page)
	require.NotNil(t, block, "the page has no routes file")
	custom, err := proxy.ParseTable("routes.yaml", block[1])
	require.NoError(t, err)

	prog, settings := gatewayProcess(t, accounts.Part())
	assert.Equal(t, []string{"accounts", "logins"}, custom.Over(routes(prog, settings)).SharedLimits())
}

func TestASharedLimitInAFileNeedsADatabase(t *testing.T) {
	prog, settings := gatewayProcess(t)
	path := filepath.Join(t.TempDir(), "routes.yaml")
	require.NoError(t, os.WriteFile(path, []byte(`
limits: {invoices: {requests: 10, window: 1m, shared: true}}
routes: [{get: /invoices, backend: api, limits: [invoices]}]`), 0o600))
	config.Of[Config](settings).Routes = path

	_, err := readRoutes(prog, settings)
	assert.ErrorIs(t, err, event.ErrConfig)
	assert.ErrorContains(t, err, "the limit invoices is shared, which needs PostgreSQL")
}

func TestDoctorReportsAFallback(t *testing.T) {
	const fallback = `each gateway counts the limits "accounts, guesses" separately`
	prog, settings := gatewayProcess(t, accounts.Part())
	diagnosis, err := doctor(t.Context(), prog, settings)
	require.NoError(t, err)
	require.Len(t, diagnosis.Notes, 1)
	assert.Contains(t, diagnosis.Notes[0], fallback)

	settings.Postgres.URL = "postgres://nobody@127.0.0.1:1/none"
	_, err = doctor(t.Context(), prog, settings)
	assert.ErrorIs(t, err, event.ErrUnavailable)
	assert.ErrorContains(t, err, fallback)
}
