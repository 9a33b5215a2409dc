package proxy

import (
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// Table is the content of a routes file.
type Table struct {
	Backends []Backend
	Routes   []Route
	// WithoutBuiltin leaves out the built-in routes.
	WithoutBuiltin bool
}

//go:embed defaults/routes.yaml
var defaults []byte

// Defaults returns the built-in routes: the core's routes, followed by the routes of features, which are given as YAML.
// New leaves out built-in routes whose backends are not configured.
func Defaults(features ...string) Table {
	t, err := ParseTable("the built-in routes", append(slices.Clip(defaults), strings.Join(features, "\n")...))
	if err != nil {
		panic(fmt.Sprintf("gateway: %v", err)) // cannot happen, because the routes are embedded
	}

	for i := range t.Routes {
		t.Routes[i].builtin = true
	}

	return t
}

// WithQueries returns the table with routes for more queries, which are treated like GET /v1/events.
func (t Table) WithQueries(paths ...string) Table {
	i := slices.IndexFunc(t.Routes, func(rt Route) bool { return rt.Path == "/v1/events" })
	if i < 0 {
		return t
	}

	like := t.Routes[i]
	t.Routes = slices.Clone(t.Routes)
	for _, path := range paths {
		like.Path = path
		t.Routes = append(t.Routes, like)
	}

	return t
}

// WithComposites returns the table with the given composite routes, which have the limits of queries.
func (t Table) WithComposites(composites ...compose.Route) Table {
	for _, c := range composites {
		before := len(t.Routes)
		t = t.WithQueries(c.Path)
		if len(t.Routes) > before {
			rt := &t.Routes[before]
			rt.Backend = ""
			rt.Parts = c.Parts
			rt.Timeout = c.Timeout
		}
	}

	return t
}

// WithBodies returns the table with another size limit for the bodies of commands, in bytes. The limit for batches is
// at least as high.
func (t Table) WithBodies(maxSize int64) Table {
	t.Routes = slices.Clone(t.Routes)
	for i := range t.Routes {
		switch rt := &t.Routes[i]; {
		case rt.Command:
			rt.MaxBody = maxSize
		case rt.Path == "/v1/commands":
			rt.MaxBody = max(rt.MaxBody, maxSize)
		}
	}

	return t
}

// ReadTable reads a routes file. Its error wraps event.ErrConfig, and lists all mistakes by file and line.
func ReadTable(path string) (Table, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return Table{}, fmt.Errorf("%w: routes: %w", event.ErrConfig, err)
	}

	return ParseTable(path, text)
}

// ParseTable parses the text of a routes file. The errors contain name.
func ParseTable(name string, text []byte) (Table, error) {
	var doc yaml.Node
	if err := yaml.Unmarshal(text, &doc); err != nil {
		return Table{}, fmt.Errorf("%w: %s: %s", event.ErrConfig, name, strings.TrimPrefix(err.Error(), "yaml: "))
	}

	f := &fileParser{name: name, limits: map[string]RouteLimit{}}
	if len(doc.Content) > 0 {
		f.document(doc.Content[0])
	}

	return f.table, errors.Join(f.errs...)
}

// Over adds the backends and routes of below to those of t. If both have the same name, or the same method and path,
// the entry of t is used.
func (t Table) Over(below Table) Table {
	out := Table{Backends: slices.Clone(t.Backends), Routes: slices.Clone(t.Routes)}
	if t.WithoutBuiltin {
		return out
	}

	for _, b := range below.Backends {
		if !slices.ContainsFunc(t.Backends, func(o Backend) bool { return o.Name == b.Name }) {
			out.Backends = append(out.Backends, b)
		}
	}

	for _, rt := range below.Routes {
		rt.Methods = slices.DeleteFunc(slices.Clone(rt.Methods), func(m string) bool {
			return slices.ContainsFunc(t.Routes, func(o Route) bool {
				return o.Path == rt.Path && slices.Contains(o.Methods, m)
			})
		})
		if len(rt.Methods) > 0 {
			out.Routes = append(out.Routes, rt)
		}
	}

	return out
}

// fileParser is a routes file while it is parsed. All errors are collected, so that they can be fixed together.
type fileParser struct {
	name   string
	table  Table
	limits map[string]RouteLimit
	errs   []error
}

// errorf records an error at the line of n.
func (f *fileParser) errorf(n *yaml.Node, format string, args ...any) {
	f.errs = append(f.errs, fmt.Errorf("%w: %s:%d: %s", event.ErrConfig, f.name, n.Line, fmt.Sprintf(format, args...)))
}

// fields reads a map with known keys. Unknown and repeated keys are errors.
func (f *fileParser) fields(n *yaml.Node, what string, known map[string]func(*yaml.Node)) {
	f.eachEntry(n, what, func(key, value *yaml.Node) {
		if read := known[key.Value]; read != nil {
			read(value)
			return
		}

		f.errorf(key, "%s has no key %q; the keys are %s", what, key.Value,
			strings.Join(slices.Sorted(maps.Keys(known)), ", "))
	})
}

// eachEntry calls read for each entry of a map. what names the map in errors.
func (f *fileParser) eachEntry(n *yaml.Node, what string, read func(key, value *yaml.Node)) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}

	if n.Kind != yaml.MappingNode {
		f.errorf(n, "%s must be a map", what)
		return
	}

	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		if seen[key.Value] {
			f.errorf(key, "the key %q appears twice", key.Value)
		}

		seen[key.Value] = true
		read(key, n.Content[i+1])
	}
}

// list calls read for each item of a list. what names the list in errors.
func (f *fileParser) list(n *yaml.Node, what string, read func(*yaml.Node)) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}

	if n.Kind != yaml.SequenceNode {
		f.errorf(n, "%s must be a list", what)
		return
	}

	for _, item := range n.Content {
		read(item)
	}
}

// scalarReader returns a function that reads a scalar with parse.
func scalarReader[T any](f *fileParser, into *T, what string, parse func(string) (T, error)) func(*yaml.Node) {
	return func(n *yaml.Node) {
		if n.Kind != yaml.ScalarNode {
			f.errorf(n, "%s must be a single value", what)
			return
		}

		v, err := parse(n.Value)
		if err != nil {
			f.errorf(n, "%s is %q; it %v", what, secret.RedactURL(n.Value), err)
			return
		}

		*into = v
	}
}

func parseString(s string) (string, error) { return s, nil }

func parseBool(s string) (bool, error) {
	switch s {
	case "true":
		return true, nil
	case "false":
		return false, nil
	}

	return false, errors.New("must be true or false")
}

func parseSize(s string) (int64, error) {
	n, err := config.ParseSize(s)
	if err != nil {
		return 0, err
	}
	if n < 1 {
		return 0, errors.New("must be at least 1 byte")
	}

	return int64(n), nil
}

func parseDuration(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil || d <= 0 {
		return 0, errors.New("must be a duration such as 500ms or 20s")
	}

	return d, nil
}

// parseIntBetween returns a parser for whole numbers from least to most, written without a sign.
func parseIntBetween(least, most int) func(string) (int, error) {
	return func(s string) (int, error) {
		const maxDigits = 9
		onlyDigits := len(s) <= maxDigits && strings.Trim(s, "0123456789") == ""
		n, err := strconv.Atoi(s)
		if !onlyDigits || err != nil || n < least || n > most {
			return 0, fmt.Errorf("must be a whole number from %d to %d", least, most)
		}

		return n, nil
	}
}

// readKeyring reads a file of keys, in the format of the setting principal.keys.
func readKeyring(path string) (*principal.Keyring, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("must be a file of keys: %w", err)
	}

	keys, err := principal.ParseKeyring(string(text))
	if err != nil {
		return nil, fmt.Errorf("must be a file of keys: %w", err)
	}

	return keys, nil
}

func parseBaseURL(s string) (string, error) {
	u, err := url.Parse(s)
	if err != nil || !isBaseURL(u) {
		return "", errors.New("must be a base URL such as http://10.0.0.7:8080, without a path")
	}

	return strings.TrimSuffix(s, "/"), nil
}

// isBaseURL reports whether u is an HTTP URL with only a scheme and a host.
func isBaseURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasExtras := u.User != nil || u.RawQuery != "" || u.Fragment != "" || strings.Trim(u.Path, "/") != ""
	return isHTTP && u.Host != "" && !hasExtras
}

// methods are the HTTP methods of routes. In lower case, each method is also a key of a route, whose value is the
// path. Routes with several methods have the keys methods and path instead.
var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

func parseMethod(s string) (string, error) {
	if !slices.Contains(methods, s) {
		return "", fmt.Errorf("must be one of %s", strings.Join(methods, ", "))
	}

	return s, nil
}
