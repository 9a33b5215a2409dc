package proxy_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
)

// Pages of configured sites may read responses and change things, and those of other sites may not.
func TestBrowsers(t *testing.T) {
	const ours, other = "https://shop.example", "https://evil.example"
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Origins = []string{ours}
	})
	got := f.send("OPTIONS", "/x", "", "Origin", ours, "Access-Control-Request-Method", "POST",
		"Access-Control-Request-Headers", "authorization,idempotency-key")
	if got.status != 204 || got.header.Get("Access-Control-Allow-Origin") != ours ||
		got.header.Get("Access-Control-Allow-Methods") != "POST" ||
		!strings.Contains(got.header.Get("Access-Control-Allow-Headers"), "authorization") {
		t.Errorf("a preflight: %s", got)
	}

	if got := f.send("OPTIONS", "/x", "", "Origin", other, "Access-Control-Request-Method",
		"POST"); got.header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("a preflight of another site: %s", got)
	}

	for _, c := range []struct {
		method, origin, fetch string
		ok                    bool
	}{
		{"POST", ours, "cross-site", true},
		{"POST", other, "cross-site", false},
		{"POST", other, "", false},
		{"GET", other, "cross-site", true},
		{"POST", "", "", true},
		{"DELETE", "null", "cross-site", false},
	} {
		var headers []string
		if c.origin != "" {
			headers = append(headers, "Origin", c.origin)
		}
		if c.fetch != "" {
			headers = append(headers, "Sec-Fetch-Site", c.fetch)
		}

		got := f.send(c.method, "/x", "", headers...)
		if c.ok {
			if e := got.echo(t); e.Header.Get("Origin") != "" { // a backend would compare it with its own host
				t.Errorf("%+v arrived with %v", c, e.Header)
			}
		} else {
			got.expectProblem(t, 403, "cross_origin")
		}

		if allowed := got.header.Get("Access-Control-Allow-Origin"); (allowed == ours) != (c.origin == ours) {
			t.Errorf("%+v may be read by %q", c, allowed)
		}
	}

	if got := f.send("GET", "/nowhere/..", "", "Origin", ours); got.status != 400 ||
		got.header.Get("Access-Control-Allow-Origin") != ours {
		t.Errorf("a problem can be read, too: %s", got)
	}
}

// Users of pages are identified by a cookie, which pages of other trusted sites could use as well. Errors are shown as
// pages.
func TestPages(t *testing.T) {
	const ours = "https://shop.example"
	f := newFixture(t, func(c *proxy.Config) {
		c.Origins = []string{ours}
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(500)
			_, _ = io.WriteString(w, "<p>sorry")
		}))
		c.Table.Backends[0].Trusted = false
		for _, rt := range builtIn(t).Routes {
			if rt.Backend == "console" && rt.Path != "/" {
				rt.Backend, rt.Limits = "one", nil
				c.Table.Routes = append(c.Table.Routes, rt)
			}
		}
	})
	for _, from := range [][]string{
		{"Origin", ours, "Sec-Fetch-Site", "same-site"},
		{"Origin", ours},
		{"Origin", "https://evil.example"},
		{"Sec-Fetch-Site", "cross-site"},
	} {
		for _, path := range []string{
			"/console/users/u-2/forget", "/console/login", "/console/logout",
			"/console/send", "/account/confirm", "/account/reset",
		} {
			f.send("POST", path, "", from...).expectProblem(t, 403, "cross_origin")
		}
	}

	if got := f.send("POST", "/x", "", "Origin", ours); string(got.body) != "<p>sorry" {
		t.Errorf("a route without pages did not forward the request of a listed site: %s", got)
	}

	if got := f.send("POST", "/console/x", "", "Sec-Fetch-Site", "same-origin"); got.status != 500 ||
		string(got.body) != "<p>sorry" {
		t.Errorf("its own page: %s", got)
	}
}

// If a browser requests a page, the gateway's errors are HTML pages. Other clients, and API routes, get a problem.
func TestErrorsForPeople(t *testing.T) {
	t.Parallel()
	const browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo("http://127.0.0.1:1")
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/console/{path...}", Backend: "one", Pages: true},
			{Methods: []string{"GET"}, Path: "/x", Backend: "one"},
		}
	})
	got := f.send("GET", "/console/streams/order/o-1?version=1", "", "Accept", browser)
	if got.status != 503 || got.header.Get("Content-Type") != "text/html; charset=utf-8" ||
		!strings.Contains(string(got.body), `<a href="">Try again</a>`) ||
		!strings.Contains(string(got.body), "unavailable") || got.header.Get("Retry-After") == "" {
		t.Errorf("a page: %s", got)
	}

	f.send("GET", "/console/", "", "Accept", "*/*").expectProblem(t, 503, "unavailable")
	f.send("GET", "/x", "", "Accept", browser).expectProblem(t, 503, "unavailable")
	if got := f.send("GET", "/con/sole", "", "Accept", browser); got.status != 404 ||
		!strings.HasPrefix(got.header.Get("Content-Type"), "text/html") {
		t.Errorf("an address that was mistyped: %s", got)
	}
}

// Larger responses are compressed for clients that accept it. Their entity tags stay the same, because they may be
// versions.
func TestCompression(t *testing.T) {
	text := strings.Repeat(`{"a":1}`, 1000)
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("ETag", `"7"`)
			w.Header().Set("Content-Type", map[bool]string{
				true:  "application/json",
				false: "image/png",
			}[r.URL.Path != "/png"])
			if r.URL.Path == "/small" {
				_, _ = io.WriteString(w, "{}")
				return
			}

			_, _ = io.WriteString(w, text)
		}))
	})
	for path, want := range map[string]string{"/large": "gzip", "/small": "", "/png": ""} {
		got := f.send("GET", path, "", "Accept-Encoding", "gzip, br")
		if got.status != 200 || got.header.Get("Content-Encoding") != want || got.header.Get("ETag") != `"7"` {
			t.Errorf("%s: got %d %v; want 200, the same ETag, and gzip only for large JSON",
				path, got.status, got.header)
		}

		if want == "gzip" {
			r, err := gzip.NewReader(bytes.NewReader(got.body))
			if err != nil {
				t.Fatal(err)
			}

			if plain, err := io.ReadAll(r); err != nil || string(plain) != text || len(got.body) > len(text)/10 ||
				!strings.Contains(strings.Join(got.header.Values("Vary"), ","), "Accept-Encoding") {
				t.Errorf("%s: %d bytes, %v, %v", path, len(got.body), err, got.header)
			}
		}
	}

	if got := f.send("GET", "/large", ""); got.header.Get("Content-Encoding") != "" || string(got.body) != text {
		t.Errorf("the client did not request compression: %v", got.header)
	}
}
