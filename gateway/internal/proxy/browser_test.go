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
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to(remote(t, echo))
		c.Origins = []string{ours}
	})
	g := b.send("OPTIONS", "/x", "", "Origin", ours, "Access-Control-Request-Method", "POST",
		"Access-Control-Request-Headers", "authorization,idempotency-key")
	if g.status != 204 || g.header.Get("Access-Control-Allow-Origin") != ours ||
		g.header.Get("Access-Control-Allow-Methods") != "POST" ||
		!strings.Contains(g.header.Get("Access-Control-Allow-Headers"), "authorization") {
		t.Errorf("a preflight: %s", g)
	}

	if g := b.send("OPTIONS", "/x", "", "Origin", other, "Access-Control-Request-Method",
		"POST"); g.header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("a preflight of another site: %s", g)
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

		g := b.send(c.method, "/x", "", headers...)
		if c.ok {
			if e := g.echo(t); e.Header.Get("Origin") != "" { // a backend would compare it with its own host
				t.Errorf("%+v arrived with %v", c, e.Header)
			}
		} else {
			g.problem(t, 403, "cross_origin")
		}

		if allowed := g.header.Get("Access-Control-Allow-Origin"); (allowed == ours) != (c.origin == ours) {
			t.Errorf("%+v may be read by %q", c, allowed)
		}
	}

	if g := b.send("GET", "/nowhere/..", "", "Origin", ours); g.status != 400 ||
		g.header.Get("Access-Control-Allow-Origin") != ours {
		t.Errorf("a problem can be read, too: %s", g)
	}
}

// Users of pages are identified by a cookie, which pages of other trusted sites could use as well. Errors are shown as
// pages.
func TestPages(t *testing.T) {
	const ours = "https://shop.example"
	b := newFixture(t, func(c *proxy.Config) {
		c.Origins = []string{ours}
		c.Table = to(remote(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(500)
			_, _ = io.WriteString(w, "<p>sorry")
		}))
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
			b.send("POST", path, "", from...).problem(t, 403, "cross_origin")
		}
	}

	b.send("POST", "/x", "", "Origin", ours).problem(t, 502, "bad_gateway")
	if g := b.send("POST", "/console/x", "", "Sec-Fetch-Site", "same-origin"); g.status != 500 ||
		string(g.body) != "<p>sorry" {
		t.Errorf("its own page: %s", g)
	}
}

// If a browser requests a page, the gateway's errors are HTML pages. Other clients, and API routes, get a problem.
func TestErrorsForPeople(t *testing.T) {
	const browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to("http://127.0.0.1:1")
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/console/{path...}", Backend: "one", Pages: true},
			{Methods: []string{"GET"}, Path: "/x", Backend: "one"},
		}
	})
	g := b.send("GET", "/console/streams/order/o-1?version=1", "", "Accept", browser)
	if g.status != 503 || g.header.Get("Content-Type") != "text/html; charset=utf-8" ||
		!strings.Contains(string(g.body), `<a href="">Try again</a>`) ||
		!strings.Contains(string(g.body), "unavailable") || g.header.Get("Retry-After") == "" {
		t.Errorf("a page: %s", g)
	}

	b.send("GET", "/console/", "", "Accept", "*/*").problem(t, 503, "unavailable")
	b.send("GET", "/x", "", "Accept", browser).problem(t, 503, "unavailable")
	if g := b.send("GET", "/con/sole", "", "Accept", browser); g.status != 404 ||
		!strings.HasPrefix(g.header.Get("Content-Type"), "text/html") {
		t.Errorf("an address that was mistyped: %s", g)
	}
}

// Larger responses are compressed for clients that accept it. Their entity tags stay the same, because they may be
// versions.
func TestCompression(t *testing.T) {
	text := strings.Repeat(`{"a":1}`, 1000)
	b := newFixture(t, func(c *proxy.Config) {
		c.Table = to(remote(t, func(w http.ResponseWriter, r *http.Request) {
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
		g := b.send("GET", path, "", "Accept-Encoding", "gzip, br")
		if g.status != 200 || g.header.Get("Content-Encoding") != want || g.header.Get("ETag") != `"7"` {
			t.Errorf("%s: got %d %v; want 200, the same ETag, and gzip only for large JSON", path, g.status, g.header)
		}

		if want == "gzip" {
			r, err := gzip.NewReader(bytes.NewReader(g.body))
			if err != nil {
				t.Fatal(err)
			}

			if plain, err := io.ReadAll(r); err != nil || string(plain) != text || len(g.body) > len(text)/10 ||
				!strings.Contains(strings.Join(g.header.Values("Vary"), ","), "Accept-Encoding") {
				t.Errorf("%s: %d bytes, %v, %v", path, len(g.body), err, g.header)
			}
		}
	}

	if g := b.send("GET", "/large", ""); g.header.Get("Content-Encoding") != "" || string(g.body) != text {
		t.Errorf("the client did not request compression: %v", g.header)
	}
}
