// Package compose implements response aggregation (API composition): one GET request is answered with the responses to
// several others, its parts, which are sent in parallel and as the caller. So each part passes the same authentication,
// limits and policies as if the caller had sent it. The gateway and the API both serve such routes (docs/gateway.md).
package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Route is a path whose response is composed of parts.
type Route struct {
	// Path can have variables in braces, each a whole segment.
	Path string
	// Summary is one sentence for the API's documentation.
	Summary string
	// Timeout limits all parts together. With 0, only the request's context does.
	Timeout time.Duration
	Parts   []Part
}

// Part is one request of a Route. Package cqrsflow documents the fields, as those of CompositePart.
type Part struct {
	Name     string
	Get      string
	Optional bool
	Timeout  time.Duration
}

// errorsMember is the member of the response with the problems of optional parts.
const errorsMember = "errors"

// maxParts limits how many requests one can cause.
const maxParts = 32

var (
	partName    = regexp.MustCompile(`^[a-z][A-Za-z0-9_]*$`)
	placeholder = regexp.MustCompile(`\{([A-Za-z0-9_]+)((?:\.[A-Za-z0-9_]+)*)\}`)
)

// Check returns an error that says what is wrong with the route, or nil.
func (r Route) Check() error {
	switch {
	case len(r.Parts) == 0 || len(r.Parts) > maxParts:
		return fmt.Errorf("the route %s has %d parts; it needs 1 to %d", r.Path, len(r.Parts), maxParts)
	case r.Timeout < 0:
		return fmt.Errorf("the route %s has a timeout below 0", r.Path)
	}

	for i, p := range r.Parts {
		if err := r.checkPart(p, r.Parts[:i]); err != nil {
			return fmt.Errorf("the part %q of the route %s: %w", p.Name, r.Path, err)
		}
	}

	return nil
}

func (r Route) checkPart(p Part, earlier []Part) error {
	find := func(name string) int { return slices.IndexFunc(earlier, func(e Part) bool { return e.Name == name }) }
	switch {
	case !partName.MatchString(p.Name) || p.Name == errorsMember || find(p.Name) >= 0:
		return fmt.Errorf(
			"it needs a name of its own, of letters, digits and underscores, that begins in lower case and is not %q",
			errorsMember)
	case !strings.HasPrefix(p.Get, "/") || strings.HasPrefix(p.Get, "//") ||
		strings.ContainsAny(placeholder.ReplaceAllString(p.Get, ""), "{}# "):
		return fmt.Errorf(
			"%q must be a path of this server, such as /v1/orders/{id} or /v1/customers/{order.customer}", p.Get)
	case p.Timeout < 0:
		return fmt.Errorf("its timeout is below 0")
	}

	for _, m := range placeholder.FindAllStringSubmatch(p.Get, -1) {
		switch from := find(m[1]); {
		case m[2] == "" && !slices.Contains(strings.Split(r.Path, "/"), m[0]):
			return fmt.Errorf("%s is no variable of the route's path", m[0])
		case m[2] == "":
		case from < 0:
			return fmt.Errorf("%s needs a part %q before this one", m[0], m[1])
		case earlier[from].Optional && !p.Optional:
			return fmt.Errorf("it needs the optional part %q, so it must be optional, too", m[1])
		}
	}

	return nil
}
