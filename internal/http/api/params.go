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
)

// Sizes of pages.
const (
	DefaultLimit = 50
	MaxLimit     = 200
)

// MaxValues limits the values of one filter.
const MaxValues = 100

// Limits of a text, in bytes, and of all values in a query string.
const (
	maxText   = 1000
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
				n, maxParams, MaxValues))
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
		case n > MaxValues:
			return nil, malformed(name, fmt.Sprintf("it has %d values; at most %d are allowed", n, MaxValues))
		case slices.Contains(values[name], "") && name != "q" && name != "cursor":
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

// each calls read for each value of a parameter, with params that have only this one. They are sorted, so that a cursor
// fits any order.
func (p *params) each(name string, read func(one *params)) {
	for _, value := range slices.Sorted(slices.Values(p.values[name])) {
		one := &params{values: url.Values{name: {value}}, bad: p.bad}
		read(one)
		p.bad = one.bad
	}
}

func (p *params) fail(name, message string) {
	if p.bad == nil {
		p.bad = malformed(name, message)
	}
}

func (p *params) err() error { return p.bad }

func (p *params) has(name string) bool { return p.values.Get(name) != "" }

// text returns any valid text of at most maxText bytes.
func (p *params) text(name string) string {
	s := p.values.Get(name)
	if msg := badText(s); msg != "" {
		p.fail(name, msg)
		return ""
	}

	return s
}

func badText(s string) string {
	switch {
	case strings.ToValidUTF8(s, "") != s:
		return "it is not valid UTF-8"
	case strings.ContainsRune(s, 0):
		return "it contains a NUL character"
	case len(s) > maxText:
		return fmt.Sprintf("it has %d bytes; at most %d are allowed", len(s), maxText)
	}

	return ""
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
	if err != nil || n < 1 || n > MaxLimit {
		p.fail("limit", fmt.Sprintf("%s is not a number from 1 to %d", clip(p.values.Get("limit")), MaxLimit))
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

	t, ok := parseInstant(s)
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

func parseDate(s string) (time.Time, bool) {
	t, err := time.Parse(time.DateOnly, s)
	return t, err == nil && t.Year() >= 1
}

// parseInstant parses an RFC 3339 time, and truncates it to the precision of the read models. It refuses the zero time,
// because in Go that means that there is none.
func parseInstant(s string) (time.Time, bool) {
	t, err := time.Parse(time.RFC3339Nano, s)
	t = t.UTC().Truncate(time.Microsecond)
	return t, err == nil && !t.IsZero() && t.Year() >= 1 && t.Year() <= 9999
}

// span returns the start, inclusive, and the end, exclusive, of a date or a time. A time lasts one microsecond, the
// precision of the read models.
func (p *params) span(name string) (from, before time.Time) {
	s := p.values.Get(name)
	if s == "" {
		return
	}

	if t, ok := parseDate(s); ok {
		return t, t.AddDate(0, 0, 1)
	}

	if t, ok := parseInstant(s); ok {
		return t, t.Add(time.Microsecond)
	}

	p.fail(name, fmt.Sprintf("%s is neither a date such as 1997-01-31 nor a time such as 1997-01-31T12:00:00Z%s",
		clip(s), plusHint(s)))
	return
}

// cents returns a decimal amount in cents.
func (p *params) cents(name string) int64 {
	s := p.values.Get(name)
	if s == "" {
		return 0
	}

	whole, frac, point := strings.Cut(s, ".")
	if len(whole) == 0 || len(whole) > 12 || len(frac) > 2 || point && frac == "" ||
		strings.Trim(whole+frac, "0123456789") != "" {
		p.fail(name, fmt.Sprintf(
			"%s is not an amount such as 11.77, at most 12 digits before the point and 2 after it", clip(s)))
		return 0
	}

	n, _ := strconv.ParseInt(whole+(frac + "00")[:2], 10, 64) // cannot fail: at most 14 digits
	return n
}
