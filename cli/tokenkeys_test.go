//go:build integration || full

package cli

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// redirecting sends every request to one server.
type redirecting struct{ host string }

func (to redirecting) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Host, r.URL.Host = to.host, to.host
	return http.DefaultTransport.RoundTrip(r)
}

func TestTheRoleIdentitySignsItsPublicKeys(t *testing.T) {
	t.Parallel()
	d := startDev(t, t.TempDir())
	d.await("Ctrl-C stops")
	server, err := url.Parse(d.file().Server)
	require.NoError(t, err)
	keys, err := secret.ParseKeys(d.file().PrincipalKeys)
	require.NoError(t, err)
	remote, err := token.NewRemote(token.RemoteConfig{
		URL:       "http://identity.invalid/.well-known/jwks.json",
		ProofKeys: keys,
		Client:    &http.Client{Transport: redirecting{server.Host}},
	})
	require.NoError(t, err)

	_, err = remote.Key(t.Context(), "dev")

	require.NoError(t, err)
}
