package proxy

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Table is the content of a routes file.
type Table struct {
	Backends []Backend
	Routes   []Route
	// WithoutBuiltin leaves out the built-in routes.
	WithoutBuiltin bool
}

// ReadTable reads a routes file. Its error wraps event.ErrConfig, and lists all mistakes by file and line.
func ReadTable(path string) (Table, error) {
	text, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return Table{}, fmt.Errorf("%w: routes: %w", event.ErrConfig, err)
	}

	return ParseTable(path, text)
}

// ParseTable parses the text of a routes file. The name parameter identifies the file in error messages.
func ParseTable(name string, text []byte) (Table, error) {
	root, err := textfile.YAML(text)
	if err != nil {
		return Table{}, fmt.Errorf("%w: %s: %s", event.ErrConfig, name, strings.TrimPrefix(err.Error(), "yaml: "))
	}

	f := &fileParser{name: name, limits: map[string]RouteLimit{}}
	if root != nil {
		f.document(root)
	}

	return f.table, errors.Join(f.errs...)
}

// Over merges two tables, and t takes precedence. A backend of the other table is left out if t contains a backend
// with the same name. A route is left out if t contains a route with the same method and path.
func (t Table) Over(base Table) Table {
	out := Table{Backends: slices.Clone(t.Backends), Routes: slices.Clone(t.Routes)}
	if t.WithoutBuiltin {
		return out
	}

	for _, b := range base.Backends {
		if !slices.ContainsFunc(t.Backends, func(own Backend) bool { return own.Name == b.Name }) {
			out.Backends = append(out.Backends, b)
		}
	}

	for _, rt := range base.Routes {
		rt.Methods = slices.DeleteFunc(slices.Clone(rt.Methods), func(method string) bool {
			return slices.ContainsFunc(t.Routes, func(own Route) bool {
				return own.Path == rt.Path && slices.Contains(own.Methods, method)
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
	name  string
	table Table
	// limits contains the limits that the file defines, by name.
	limits map[string]RouteLimit
	errs   []error
}

// errorf records an error at the line of n.
func (f *fileParser) errorf(n *yaml.Node, format string, args ...any) {
	f.errs = append(f.errs, fmt.Errorf("%w: %s:%d: %s", event.ErrConfig, f.name, n.Line, fmt.Sprintf(format, args...)))
}

// fields reads a map with known keys. Unknown and repeated keys are errors.
func (f *fileParser) fields(n *yaml.Node, label string, readers map[string]func(*yaml.Node)) {
	f.eachEntry(n, label, func(key, value *yaml.Node) {
		if read := readers[key.Value]; read != nil {
			read(value)
			return
		}

		f.errorf(key, "%s has no key %q; the keys are %s", label, key.Value,
			strings.Join(slices.Sorted(maps.Keys(readers)), ", "))
	})
}

// eachEntry calls read for each entry of a map. The label names the map in errors.
func (f *fileParser) eachEntry(mapping *yaml.Node, label string, read func(key, value *yaml.Node)) {
	if mapping.Kind == yaml.AliasNode {
		mapping = mapping.Alias
	}

	if mapping.Kind != yaml.MappingNode {
		f.errorf(mapping, "%s must be a map", label)
		return
	}

	seen := map[string]bool{}
	// Content alternates between keys and values.
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		key := mapping.Content[i]
		if seen[key.Value] {
			f.errorf(key, "the key %q appears twice", key.Value)
		}

		seen[key.Value] = true
		read(key, mapping.Content[i+1])
	}
}

// list calls read for each item of a list. The label names the list in errors.
func (f *fileParser) list(sequence *yaml.Node, label string, read func(*yaml.Node)) {
	if sequence.Kind == yaml.AliasNode {
		sequence = sequence.Alias
	}

	if sequence.Kind != yaml.SequenceNode {
		f.errorf(sequence, "%s must be a list", label)
		return
	}

	for _, item := range sequence.Content {
		read(item)
	}
}

// scalarReader returns a function that parses a YAML scalar and stores the result in *target.
func scalarReader[T any](f *fileParser, target *T, label string, parse func(string) (T, error)) func(*yaml.Node) {
	return func(n *yaml.Node) {
		if n.Kind != yaml.ScalarNode {
			f.errorf(n, "%s must be a single value", label)
			return
		}

		v, err := parse(n.Value)
		if err != nil {
			f.errorf(n, "%s is %q; it %v", label, secret.RedactURL(n.Value), err)
			return
		}

		*target = v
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

// parseSize parses a positive size, and returns it in bytes.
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

// parseIntBetween returns a parser for whole numbers within the inclusive bounds, written without a sign.
func parseIntBetween(minimum, maximum int) func(string) (int, error) {
	return func(s string) (int, error) {
		const maxDigits = 9
		onlyDigits := len(s) <= maxDigits && strings.Trim(s, "0123456789") == ""
		n, err := strconv.Atoi(s)
		if !onlyDigits || err != nil || n < minimum || n > maximum {
			return 0, fmt.Errorf("must be a whole number from %d to %d", minimum, maximum)
		}

		return n, nil
	}
}

// readKeyring reads a file of keys, in the format of the setting principal.keys.
func readKeyring(path string) (*signature.Keyring, error) {
	text, err := textfile.ReadFile(path, bounded.MaxConfigFile)
	if err != nil {
		return nil, fmt.Errorf("must be a file of keys: %w", err)
	}

	keys, err := signature.ParseKeyring(string(text))
	if err != nil {
		return nil, fmt.Errorf("must be a file of keys: %w", err)
	}

	return keys, nil
}

// parseBaseURL validates the address of a backend, and returns it without a trailing slash.
func parseBaseURL(s string) (string, error) {
	u, err := url.Parse(s)
	if err != nil || !isBaseURL(u) {
		return "", errors.New("must be a base URL such as http://10.0.0.7:8080 or http://billing/api")
	}

	if _, err := parsePrefix(u.EscapedPath()); err != nil {
		return "", errors.New("must be a base URL whose path has no special characters, such as http://billing/api")
	}

	return strings.TrimSuffix(s, "/"), nil
}

// isBaseURL reports whether u is an HTTP URL with only a scheme, a host and an optional path.
func isBaseURL(u *url.URL) bool {
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasExtras := u.User != nil || u.RawQuery != "" || u.Fragment != ""
	return isHTTP && u.Host != "" && !hasExtras
}

// methods are the HTTP methods of routes. In a routes file, a route with one method is written as
// "get: /v1/orders". A route with several methods uses the keys "methods" and "path" instead.
var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

func parseMethod(s string) (string, error) {
	if !slices.Contains(methods, s) {
		return "", fmt.Errorf("must be one of %s", strings.Join(methods, ", "))
	}

	return s, nil
}
