package proxy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
)

var routesFiles = []string{`
limits: {slow: &slow {requests: 3, window: 1m, by: address, shared: false}, fast: *slow}
backends: {b: {address: "https://b.example/api/", strip_prefix: /b, max_in_flight: 7}}
routes:
  - {get: "/b/{id}", backend: b, auth: [clerk], timeout: 3s, max_body: 64KiB, limits: [slow], encoded_slash: true}
  - {methods: [PUT, DELETE], path: /b/x/, backend: b, auth: token, command: true, batch: true}
  - {get: "/b/s/{rest...}", backend: b, auth: open, websocket: true}
`, `
builtin: false
backends: {b: {address: "http://b.example"}}
routes:
  - {get: "/{rest...}", backend: b}
  - get: /c/{id}
    parts:
      - {name: a, get: "/a/{id}?n={query.size}&fixed=a%20b"}
      - {name: b, get: "/b/{a.customer-id}/x{id}?id={a.customer-id}", optional: true, timeout: 1m}
`}

// variable matches a variable of a path.
var variable = regexp.MustCompile(`\{[^}]*\}`)

// A routes file is refused as a mistake of the configuration, or each of its routes can be reached. No backend is
// called. value is what a caller or a backend puts in place of the variables.
func FuzzRoutes(f *testing.F) {
	for _, text := range routesFiles {
		for _, value := range []string{"o-1", "a/b?c=d&e#%", ".."} {
			f.Add(text, value)
		}
	}

	f.Add(strings.Replace(routesFiles[1], "/a/{id}", "/100%/{id}", 1), "o-1")
	f.Fuzz(func(t *testing.T, text, value string) {
		if strings.Contains(text, "_file") { // The fuzzer must not open files.
			return
		}

		table, err := ParseTable("routes.yaml", []byte(text))
		var g *Gateway
		if err == nil {
			g, err = New(Config{Table: table, Unguarded: true})
		}
		if err != nil {
			require.ErrorIs(t, err, event.ErrConfig)
			return
		}

		defer g.Close()
		g.router.root.each(func(method string, rt *route) {
			require.Same(t, rt, resolve(g, method, pathWith(rt, "a*value")), "%s is unreachable", rt.Path)
			request := pathWith(rt, value)
			switch found := resolve(g, method, request); {
			case found == nil:
			case found.Parts != nil:
				checkPartRequests(t, found.composite(), request, value)
			default:
				found.backend.rewritePath(request)
				_, _, err := segmentsOf(request)
				require.NoError(t, err, "the backend gets the path %s", request)
				require.True(t, hasPathPrefix(request.Path, found.backend.url.Path), "%s leaves the backend", request)
			}
		})
	})
}

// pathWith returns the URL of a route that has a value in place of each variable.
func pathWith(rt *route, value string) *url.URL {
	segments := strings.Split(rt.Path, "/")
	for i, segment := range segments {
		segments[i] = url.PathEscape(variable.ReplaceAllLiteralString(segment, value))
		if strings.HasSuffix(segment, "...}") { // More specific routes have fewer segments.
			segments[i] += strings.Repeat("/*", 50)
		}
	}

	u, _ := url.ParseRequestURI(strings.Join(segments, "/")) // the segments are escaped
	return u
}

// resolve returns the route for a request, or nil.
func resolve(g *Gateway, method string, u *url.URL) *route {
	segments, _, err := segmentsOf(u)
	if err != nil {
		return nil
	}

	rt, _ := g.router.find(method, segments)
	return rt
}

// checkPartRequests checks that each part can be sent, and that a value adds no segment or parameter to it.
func checkPartRequests(t *testing.T, composite compose.Route, u *url.URL, value string) {
	t.Helper()
	shape := func(path, query string) string {
		return fmt.Sprint(strings.Count(path, "/"), " ", strings.Count(query, "="))
	}
	var shapes []string
	composite.Timeout = 0
	composite.Parts = append([]compose.Part(nil), composite.Parts...)
	for i, part := range composite.Parts {
		composite.Parts[i].Timeout = 0
		composite.Parts[i].Optional = true // Serve then waits for all parts.
		path, query, _ := strings.Cut(part.Get, "?")
		shapes = append(shapes, shape(path, query))
	}

	query := url.Values{}
	for _, param := range composite.QueryParams() {
		query.Set(param.Name, value)
	}

	u.RawQuery = query.Encode()
	var mu sync.Mutex
	var requested []*url.URL
	backend := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		requested = append(requested, r.URL)
		fmt.Fprintf(w, `{"customer-id": %s}`, strconv.Quote(value))
	})
	response := httptest.NewRecorder()
	_ = composite.Serve(response, &http.Request{URL: u, Header: http.Header{}}, backend)
	require.NotContains(t, response.Body.String(), `"status":500`)
	for _, target := range requested {
		assert.Contains(t, shapes, shape(target.EscapedPath(), target.RawQuery), "a part requests %s", target)
		_, err := url.ParseRequestURI(target.RequestURI())
		assert.NoError(t, err)
		_, err = url.QueryUnescape(target.RawQuery)
		assert.NoError(t, err)
	}
}
