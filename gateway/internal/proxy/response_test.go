package proxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
)

// An error of a custom backend, or of a custom route in the role api, reaches the client unchanged, without a retry.
func TestErrorsOfBackendsPassUnchanged(t *testing.T) {
	for _, isRole := range []bool{false, true} {
		var requests atomic.Int64
		f := newFixture(t, func(c *proxy.Config) {
			c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				if isRole {
					w.Header().Set("Cqrs-Trace-Id", "4bf92f3577b34da6a3ce929d0e0e4736")
				}

				w.Header().Set("Content-Type", "application/json")
				w.Header().Set("Retry-After", "120")
				status, _ := strconv.Atoi(r.URL.Query().Get("status"))
				w.WriteHeader(status)
				_, _ = io.WriteString(w, `{"error": "busy"}`)
			}))
			c.Table.Backends[0].Trusted = isRole
			c.Table.Routes = append(c.Table.Routes,
				proxy.Route{Methods: []string{"POST"}, Path: "/command", Backend: "one", Command: true})
		})
		for _, status := range []int{429, 500, 502, 503, 504} {
			for _, request := range [][2]string{{"GET", "/x"}, {"POST", "/x"}, {"POST", "/command"}} {
				label := fmt.Sprintf("%v with %d, from a role: %t", request, status, isRole)
				got := f.send(request[0], request[1]+"?status="+strconv.Itoa(status), "")
				assert.Equal(t, status, got.status, label)
				assert.JSONEq(t, `{"error": "busy"}`, string(got.body), label)
				assert.Equal(t, "120", got.header.Get("Retry-After"), label)
				assert.EqualValues(t, 1, requests.Swap(0), label)
			}
		}
	}
}

func TestContentTypeIsNotGuessed(t *testing.T) {
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header()["Content-Type"] = nil
			_, _ = io.WriteString(w, "<html><script>alert(1)</script>")
		}))
	})
	for _, encoding := range []string{"identity", "gzip"} {
		assert.Empty(t, f.send("GET", "/x", "", "Accept-Encoding", encoding).header["Content-Type"], encoding)
	}
}

func TestListedSitesMaySendAnyHeader(t *testing.T) {
	const site, names = "https://shop.example", "authorization,baggage,sentry-trace"
	f := newFixture(t, func(c *proxy.Config) { c.Origins = []string{site} })
	got := f.send("OPTIONS", "/v1/orders", "", "Origin", site, "Access-Control-Request-Method", "GET",
		"Access-Control-Request-Headers", names)
	assert.Equal(t, http.StatusNoContent, got.status)
	assert.Equal(t, []string{site}, got.header["Access-Control-Allow-Origin"])
	assert.Equal(t, []string{names}, got.header["Access-Control-Allow-Headers"])
}

// setsCORS responds like a backend with its own middleware for CORS and security headers.
func setsCORS(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Access-Control-Allow-Origin", "*")
	w.Header().Set("Access-Control-Allow-Credentials", "true")
	w.Header().Set("Access-Control-Expose-Headers", "X-Total-Count")
	w.Header().Set("Vary", "accept-encoding, Cookie")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("X-Frame-Options", "DENY")
	w.Header().Set("Content-Type", r.Header.Get("Accept"))
	_, _ = io.WriteString(w, "data: 1\n\n")
}

func TestOnlyTheGatewaySetsCORSHeaders(t *testing.T) {
	const site = "https://shop.example"
	for name, backend := range map[string]proxy.Backend{
		"remote": {Name: "one", URL: startBackend(t, setsCORS)},
		"local":  {Name: "one", Handler: http.HandlerFunc(setsCORS)},
	} {
		t.Run(name, func(t *testing.T) {
			table := proxy.Table{Backends: []proxy.Backend{backend}, Routes: []proxy.Route{catchAllRoute("one")}}
			f := newFixture(t, func(c *proxy.Config) {
				c.Table = table
				c.Origins = []string{site}
			})
			for _, accept := range []string{"text/plain", "text/event-stream"} {
				got := f.send("GET", "/x", "", "Origin", site, "Accept", accept, "Accept-Encoding", "gzip").header
				assert.Equal(t, []string{site}, got["Access-Control-Allow-Origin"], accept)
				assert.Equal(t, []string{"*"}, got["Access-Control-Expose-Headers"], accept)
				assert.Empty(t, got["Access-Control-Allow-Credentials"], accept)
				assert.Equal(t, []string{"Accept-Encoding, Cookie, Origin"}, got["Vary"], accept)
				assert.Equal(t, []string{"nosniff"}, got["X-Content-Type-Options"], accept)
				assert.Equal(t, []string{"DENY"}, got["X-Frame-Options"], accept)
			}

			withoutOrigins := newFixture(t, func(c *proxy.Config) { c.Table = table })
			for _, gateway := range []*fixture{f, withoutOrigins} {
				got := gateway.send("GET", "/x", "", "Origin", "https://evil.example")
				assert.Empty(t, got.header["Access-Control-Allow-Origin"], "a site that is not listed")
			}
		})
	}
}
