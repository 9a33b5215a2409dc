package bench

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/oidc"
	shoporder "github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/internal/security/token"
)

// gatewayRole is the child that runs the roles gateway and api, with access tokens and the shop's policies.
const gatewayRole = "gateway"

// The files of that child, in the directory of the sandbox.
const (
	providersFile = "providers.yaml"
	routesFile    = "routes.yaml"
)

// gatewayRoutes has a rate limit that is checked, but never reached.
const gatewayRoutes = `
builtin: false
limits:
  bench: {requests: 1000000, window: 1s, by: principal}
routes:
  - {get: /v1/orders, backend: api, limits: [bench]}
  - {get: "/v1/orders/{id}", backend: api, limits: [bench]}
`

func newGateway(cfg cqrsflow.Config, parts []cqrsflow.Part) (*cqrsflow.App, error) {
	cfg.ProcessRoles = []string{gatewayRole, apiRole}
	cfg.PolicyMode = "enforce"
	cfg.PrincipalKeys = secret.GenerateText("bench")
	return cqrsflow.New(cfg, append(parts,
		cqrsflow.Policies(shoporder.Policies),
		gateway.Config{Routes: filepath.Join(cfg.DataDir, routesFile)}.Part(),
		oidc.Config{Providers: filepath.Join(cfg.DataDir, providersFile)}.Part(),
	)...)
}

// identityProvider publishes a key as an OpenID Connect provider does, and issues access tokens. It must be closed.
type identityProvider struct {
	*httptest.Server
	keys *token.Folder
}

func startIdentityProvider(dir string) (*identityProvider, error) {
	if err := token.EnsureKey(dir, "bench"); err != nil {
		return nil, err
	}

	keys, err := token.OpenFolder(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}

	published, err := keys.Keys().JWKS()
	if err != nil {
		return nil, err
	}

	mux := http.NewServeMux()
	server := httptest.NewServer(mux)
	mux.HandleFunc("/keys", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(published) })
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"issuer": %q, "jwks_uri": %q}`, server.URL, server.URL+"/keys")
	})
	return &identityProvider{Server: server, keys: keys}, nil
}

// configureGateway writes the files that newGateway reads.
func (p *identityProvider) configureGateway(dir string) error {
	providers := fmt.Sprintf("bench: {issuer: %q, audience: bench, roles_claim: roles, roles: {clerk: clerk}}", p.URL)
	return errors.Join(
		os.WriteFile(filepath.Join(dir, providersFile), []byte(providers), 0o600),
		os.WriteFile(filepath.Join(dir, routesFile), []byte(gatewayRoutes), 0o600))
}

// logIn returns a header with the access token of a clerk.
func (p *identityProvider) logIn(clerk int) (http.Header, error) {
	issuer, err := token.NewIssuer(token.IssuerConfig{
		Issuer: p.URL, Audience: "bench", Lifetime: time.Hour, Keys: p.keys.Keys,
	})
	if err != nil {
		return nil, err
	}

	id := "clerk-" + strconv.Itoa(clerk)
	access, _, err := issuer.Issue(id, id, []string{"clerk"}, []string{"pwd"}, time.Now())
	return http.Header{"Authorization": {"Bearer " + access.Reveal()}}, err
}
