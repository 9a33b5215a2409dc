package api

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

const (
	// DefaultLimit is the default number of items on a page.
	DefaultLimit = 50
	// maxParams limits the number of values in a query string.
	maxParams = 1000
)

// params are the query parameters of a request. The methods that read them remember the first malformed one, for err.
type params struct {
	values url.Values
	bad    error
}

// parseParams refuses unknown and empty parameters, and repeated ones that are no arrays. A filter that is empty by
// mistake, such as an unset variable of a shell, would select everything. Only q may be empty, because a search form
// sends it, and the cursor, for the first page.
func parseParams(raw string, known []param) (*params, error) {
	if n := strings.Count(raw, "&") + 1; n > maxParams { // first, because url.ParseQuery has a limit, too
		return nil, problem(codeMalformed,
			fmt.Sprintf("The query has %d parameters; at most %d are allowed, and %d values for one filter.",
				n, maxParams, queryservice.MaxValues))
	}

	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, problem(codeMalformed,
			"The query string cannot be parsed: it has a broken percent-encoding or a semicolon.")
	}

	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch i, n := slices.IndexFunc(known, func(p param) bool { return p.name == name }), len(values[name]); {
		case i < 0:
			return nil, unknownParam(name, known)
		case n > 1 && known[i].schema.Type != huma.TypeArray:
			return nil, malformed(name, "it may be given only once")
		case n > queryservice.MaxValues:
			return nil, malformed(name,
				fmt.Sprintf("it has %d values; at most %d are allowed", n, queryservice.MaxValues))
		case slices.Contains(values[name], "") && !queryservice.MayBeEmpty(name):
			return nil, malformed(name, "it is empty; give it a value, or leave it out")
		}
	}

	return &params{values: values}, nil
}

func unknownParam(name string, known []param) *Problem {
	message := "there is no such parameter"
	before := "; there are "
	for _, p := range known {
		message, before = message+before+p.name, ", "
	}

	return malformed(strings.ToValidUTF8(name[:min(len(name), 64)], "?"), message)
}

func (p *params) fail(name, message string) {
	if p.bad == nil {
		p.bad = malformed(name, message)
	}
}

func (p *params) err() error { return p.bad }

func (p *params) has(name string) bool { return p.values.Get(name) != "" }

// text returns a text that queryservice.CheckText accepts.
func (p *params) text(name string) string {
	s := p.values.Get(name)
	if err := queryservice.CheckText(s); err != nil {
		p.fail(name, err.Error())
		return ""
	}

	return s
}

// stream returns a stream ID, or "" if the parameter is absent.
func (p *params) stream(name string) string {
	s := p.values.Get(name)
	if s == "" {
		return ""
	}

	if err := event.CheckStreamID(s); err != nil {
		p.fail(name, streamMessage(err))
		return ""
	}

	return s
}

func streamMessage(err error) string {
	return strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": ")
}

func (p *params) oneOf(name string, allowed ...string) string {
	s := p.values.Get(name)
	if s != "" && !slices.Contains(allowed, s) {
		p.fail(name, fmt.Sprintf("%s is not one of %s", clip(s), strings.Join(allowed, ", ")))
		return ""
	}

	return s
}

// manyOf returns the values of a parameter that is repeated, or has commas, without duplicates.
func (p *params) manyOf(name string, allowed ...string) []string {
	var out []string
	for part := range strings.SplitSeq(strings.Join(p.values[name], ","), ",") {
		part = strings.TrimSpace(part)
		switch {
		case part == "" || slices.Contains(out, part):
		case !slices.Contains(allowed, part):
			p.fail(name, fmt.Sprintf("%s is not one of %s", clip(part), strings.Join(allowed, ", ")))
		default:
			out = append(out, part)
		}
	}

	return out
}

func (p *params) limit() int {
	if !p.values.Has("limit") {
		return DefaultLimit
	}

	n, err := strconv.Atoi(p.values.Get("limit"))
	if err != nil || n < 1 || n > queryservice.MaxLimit {
		p.fail("limit",
			fmt.Sprintf("%s is not a number from 1 to %d", clip(p.values.Get("limit")), queryservice.MaxLimit))
		return DefaultLimit
	}

	return n
}

func (p *params) version(name string, least int64) event.Version {
	s := p.values.Get(name)
	if s == "" {
		return 0
	}

	n, ok := natural(s)
	if !ok || n < least {
		p.fail(name, fmt.Sprintf("%s is not a version; it must be a whole number of at least %d", clip(s), least))
		return 0
	}

	return event.Version(n)
}

// instant returns an RFC 3339 time.
func (p *params) instant(name string) time.Time {
	s := p.values.Get(name)
	if s == "" {
		return time.Time{}
	}

	t, ok := queryservice.ParseTime(s)
	if !ok {
		p.fail(name, fmt.Sprintf("%s is not a time such as 1997-01-31T12:00:00Z%s", clip(s), plusHint(s)))
	}

	return t
}

// plusHint explains the most common mistake in times: in a query string, "+" means a space.
func plusHint(s string) string {
	if strings.Contains(s, " ") {
		return "; write + as %2B"
	}

	return ""
}
