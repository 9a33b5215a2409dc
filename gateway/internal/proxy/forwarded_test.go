package proxy_test

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

// behindProxy starts a gateway that trusts the proxies in a network. /remote and /local echo the request, and
// /composite has both as parts.
func behindProxy(t *testing.T, network string) *fixture {
	return newFixture(t, func(c *proxy.Config) {
		c.Proxies = api.Proxies{netip.MustParsePrefix(network)}
		c.Backends = []proxy.Backend{
			{Name: "remote", URL: startBackend(t, echo)},
			{Name: "local", Handler: http.HandlerFunc(echo)},
		}
		parts := []compose.Part{{Name: "remote", Get: "/remote"}, {Name: "local", Get: "/local"}}
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET", "POST"}, Path: "/remote", Backend: "remote"},
			{Methods: []string{"GET"}, Path: "/local", Backend: "local"},
			{Methods: []string{"GET"}, Path: "/composite", Parts: parts},
		}
	})
}

// forwarded returns the protocol, the host, the port and the prefix that a backend was told.
func (e echoed) forwarded() (values [4]string) {
	for i, name := range []string{"Proto", "Host", "Port", "Prefix"} {
		values[i] = strings.Join(e.Header.Values("X-Forwarded-"+name), "|")
	}

	return values
}

func TestBackendsLearnTheClientsURLOnlyFromTrustedProxies(t *testing.T) {
	const trusted, untrusted = "127.0.0.0/8", "10.0.0.0/8"
	public := [4]string{"https", "shop.example:8443", "8443", "/shop"}
	direct := [4]string{"http", "gateway", "", ""}
	for name, c := range map[string]struct {
		network    string
		sent, want [4]string
	}{
		"trusted":   {trusted, public, public},
		"untrusted": {untrusted, public, direct},
		"empty":     {trusted, [4]string{}, direct},
		"invalid":   {trusted, [4]string{"javascript", "shop.example@evil.example", "65536", "//evil.example"}, direct},
		"WebSocket": {trusted, [4]string{"WSS", "[2001:db8::1]"}, [4]string{"https", "[2001:db8::1]"}},
		"appended": {
			trusted, [4]string{"https, http", "evil.example, shop.example:8443", "8443, 80", "/evil, /shop"}, public,
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := behindProxy(t, c.network)
			headers := []string{
				"Host", "gateway", "X-Forwarded-For", "203.0.113.7", "Forwarded", "proto=https;host=evil.example",
				"X-Forwarded-Proto", c.sent[0], "X-Forwarded-Host", c.sent[1],
				"X-Forwarded-Port", c.sent[2], "X-Forwarded-Prefix", c.sent[3],
			}
			for _, path := range []string{"/remote", "/local"} {
				got := f.send("GET", path, "", headers...)
				assert.Equal(t, c.want, got.echo(t).forwarded(), path)
				assert.Empty(t, got.echo(t).Header.Get("Forwarded"), path)
				assert.Equal(t, c.want[0] == "https", got.header.Get("Strict-Transport-Security") != "", "HSTS")
			}

			var parts struct{ Remote, Local echoed }
			require.NoError(t, json.Unmarshal(f.send("GET", "/composite", "", headers...).body, &parts))
			assert.Equal(t, c.want, parts.Remote.forwarded(), "the remote part")
			assert.Equal(t, c.want, parts.Local.forwarded(), "the local part")
		})
	}
}

// Without Sec-Fetch-Site, the origin is compared with the host. A proxy may have replaced the Host header.
func TestOriginIsComparedWithTheForwardedHost(t *testing.T) {
	headers := []string{"Origin", "https://shop.example", "X-Forwarded-Host", "shop.example"}
	behindProxy(t, "127.0.0.0/8").send("POST", "/remote", "", headers...).echo(t)
	behindProxy(t, "10.0.0.0/8").send("POST", "/remote", "", headers...).expectProblem(t, 403, "cross_origin")
}
