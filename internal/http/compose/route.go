// Package compose implements response aggregation (API composition). The response to one GET request is built from the
// responses to several other requests, called parts. The parts are sent in parallel with the caller's credentials, so
// each part passes the same authentication, limits and policies as if the caller had sent it. Both the gateway and the
// API serve such routes (docs/guides/gateway.md).
package compose

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
)

// Route is a path whose response is composed of parts.
type Route struct {
	// Path can have variables in braces, each a whole segment.
	Path string
	// Summary is one sentence for the API's documentation.
	Summary string
	// Timeout limits all parts together. If it is 0, only the request's context limits them.
	Timeout time.Duration
	Parts   []Part
}

// Part is one request of a Route. Its fields are documented at cqrsflow.CompositePart.
type Part struct {
	Name     string
	Get      string
	Optional bool
	Timeout  time.Duration
}

// errorsMember is the JSON key under which the response lists the errors of optional parts.
const errorsMember = "errors"

// maxParts limits how many requests a single request can cause.
const maxParts = 32

// nameChar matches a character of a name in a placeholder. Backends choose these names, so it excludes only the
// characters that delimit placeholders and the pieces of a URL.
const nameChar = `[^.{}/?&=#\s]`

var (
	// partName matches a valid Part.Name.
	partName = regexp.MustCompile(`^[a-z][A-Za-z0-9_]*$`)
	// placeholder matches a variable of the path, such as {id}, or a field in the response of another part, such as
	// {order.customer}. Group 1 is the first name, and group 2 is the rest, with its dots.
	placeholder = regexp.MustCompile(`\{(` + nameChar + `+)((?:\.` + nameChar + `+)*)\}`)
)

// Check returns an error if the route is not valid.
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

// checkPart validates a part. A part may refer only to earlier parts, so that parts cannot wait for each other.
func (r Route) checkPart(part Part, earlier []Part) error {
	indexOfEarlier := func(name string) int {
		return slices.IndexFunc(earlier, func(p Part) bool { return p.Name == name })
	}
	isNameTaken := part.Name == errorsMember || part.Name == queryName || indexOfEarlier(part.Name) >= 0
	isLocalPath := strings.HasPrefix(part.Get, "/") && !strings.HasPrefix(part.Get, "//")
	withoutPlaceholders := placeholder.ReplaceAllString(part.Get, "")
	_, escapeErr := url.PathUnescape(placeholder.ReplaceAllString(part.Get, "x"))

	switch {
	case !partName.MatchString(part.Name) || isNameTaken:
		return fmt.Errorf(
			"it needs a unique name of letters, digits and underscores that begins in lower case and is not %q or %q",
			errorsMember, queryName)
	case !isLocalPath || strings.ContainsAny(withoutPlaceholders, "{}# "):
		return fmt.Errorf(
			"%q must be a path of this server, such as /v1/orders/{id} or /v1/customers/{order.customer}", part.Get)
	case escapeErr != nil || strings.ContainsFunc(part.Get, unicode.IsControl):
		return fmt.Errorf("%q has a control character, or a percent sign that is not written as %%25", part.Get)
	case part.Timeout < 0:
		return errors.New("its timeout is below 0")
	}

	rest, _ := part.split()
	for _, match := range placeholder.FindAllStringSubmatch(rest, -1) {
		text := match[0]
		name := match[1]
		isPathVariable := match[2] == ""
		if isPathVariable {
			if !slices.Contains(strings.Split(r.Path, "/"), text) {
				return fmt.Errorf("%s is not a variable of the route's path; a query parameter is written {query.%s}",
					text, name)
			}

			continue
		}

		if name == queryName {
			return fmt.Errorf("%s must be the whole value of a query parameter, as in ?limit={query.limit}", text)
		}

		index := indexOfEarlier(name)
		if index < 0 {
			return fmt.Errorf("%s needs a part %q before this one", text, name)
		}
		if earlier[index].Optional && !part.Optional {
			return fmt.Errorf("it needs the optional part %q, so it must be optional, too", name)
		}
	}

	return nil
}
