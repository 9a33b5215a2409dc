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
	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

const (
	// DefaultLimit is the default number of items on a page.
	DefaultLimit = 50
	// maxParams limits the number of values in a query string.
	maxParams = 1000
	// maxEchoedName limits how much of an unknown parameter's name a problem repeats, in bytes.
	maxEchoedName = 64
)

// Params are the query parameters of a request. The methods that read a parameter record the first error, which Err
// returns.
type Params struct {
	Values url.Values
	err    error
}

// ParseParams parses a query string. It rejects unknown parameters, empty parameters, and repeated parameters that are
// not arrays. A filter that is empty by mistake, for example because of an unset shell variable, would select
// everything. Only "q" (the search text) and "cursor" may be empty: a search form sends an empty "q", and the first
// page has no cursor.
func ParseParams(rawQuery string, known []Param) (*Params, error) {
	// This check comes first, because url.ParseQuery has a limit too, and its error would be reported as a syntax
	// error.
	if count := strings.Count(rawQuery, "&") + 1; count > maxParams {
		return nil, NewProblem(CodeMalformed,
			fmt.Sprintf("The query has %d parameters; at most %d are allowed, and %d values for one filter.",
				count, maxParams, reads.MaxValues))
	}

	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		return nil, NewProblem(CodeMalformed,
			"The query string cannot be parsed: it has a broken percent-encoding or a semicolon.")
	}

	for _, name := range slices.Sorted(maps.Keys(values)) {
		i := slices.IndexFunc(known, func(p Param) bool { return p.Name == name })
		count := len(values[name])
		switch {
		case i < 0:
			return nil, unknownParam(name, known)
		case count > 1 && known[i].Schema.Type != huma.TypeArray:
			return nil, Malformed(name, "it may be given only once")
		case count > reads.MaxValues:
			return nil, Malformed(name,
				fmt.Sprintf("it has %d values; at most %d are allowed", count, reads.MaxValues))
		case slices.Contains(values[name], "") && !reads.MayBeEmpty(name):
			return nil, Malformed(name, "it is empty; give it a value, or leave it out")
		}
	}

	return &Params{Values: values}, nil
}

// unknownParam returns the problem for a parameter that the route does not accept. It lists the known parameters.
func unknownParam(name string, known []Param) *Problem {
	message := "there is no such parameter"
	separator := "; there are "
	for _, param := range known {
		message += separator + param.Name
		separator = ", "
	}

	shortName := name[:min(len(name), maxEchoedName)]
	return Malformed(strings.ToValidUTF8(shortName, "?"), message)
}

// Fail records that a parameter is malformed, unless an error has already been recorded.
func (p *Params) Fail(name, message string) {
	if p.err == nil {
		p.err = Malformed(name, message)
	}
}

// Err returns the problem for the first malformed parameter, or nil.
func (p *Params) Err() error { return p.err }

// Has reports whether a parameter is present and not empty.
func (p *Params) Has(name string) bool { return p.Values.Get(name) != "" }

// Text returns the value of a parameter. It records an error if reads.CheckText rejects the value.
func (p *Params) Text(name string) string {
	s := p.Values.Get(name)
	if err := reads.CheckText(s); err != nil {
		p.Fail(name, err.Error())
		return ""
	}

	return s
}

// Cursor returns the parameter "cursor" of a list. It can be longer than a Text, and the list validates it.
func (p *Params) Cursor() string { return p.Values.Get("cursor") }

// Stream returns a stream ID, or "" if the parameter is absent.
func (p *Params) Stream(name string) string {
	s := p.Values.Get(name)
	if s == "" {
		return ""
	}

	if err := event.CheckStreamID(s); err != nil {
		p.Fail(name, ValidationMessage(err))
		return ""
	}

	return s
}

// ValidationMessage returns the text of an error that wraps event.ErrInvalid, without the text of event.ErrInvalid
// itself.
func ValidationMessage(err error) string {
	return strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": ")
}

// OneOf returns the value of a parameter that must be one of the allowed values, or "" if it is absent.
func (p *Params) OneOf(name string, allowed ...string) string {
	s := p.Values.Get(name)
	if s != "" && !slices.Contains(allowed, s) {
		p.Fail(name, fmt.Sprintf("%s is not one of %s", reads.Quote(s), strings.Join(allowed, ", ")))
		return ""
	}

	return s
}

// ManyOf returns the values of a parameter, without duplicates. The caller may repeat the parameter, or separate the
// values with commas. Each value must be one of the allowed values.
func (p *Params) ManyOf(name string, allowed ...string) []string {
	var out []string
	for part := range strings.SplitSeq(strings.Join(p.Values[name], ","), ",") {
		part = strings.TrimSpace(part)
		switch {
		case part == "" || slices.Contains(out, part):
			continue
		case !slices.Contains(allowed, part):
			p.Fail(name, fmt.Sprintf("%s is not one of %s", reads.Quote(part), strings.Join(allowed, ", ")))
		default:
			out = append(out, part)
		}
	}

	return out
}

// Limit returns the page size in the "limit" parameter, or DefaultLimit.
func (p *Params) Limit() int {
	if !p.Values.Has("limit") {
		return DefaultLimit
	}

	text := p.Values.Get("limit")
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > reads.MaxLimit {
		p.Fail("limit", fmt.Sprintf("%s is not a number from 1 to %d", reads.Quote(text), reads.MaxLimit))
		return DefaultLimit
	}

	return n
}

// Version returns a version that must not be below minimum, or 0 if the parameter is absent.
func (p *Params) Version(name string, minimum int64) event.Version {
	s := p.Values.Get(name)
	if s == "" {
		return 0
	}

	n, ok := ParseNatural(s)
	if !ok || n < minimum {
		p.Fail(name, fmt.Sprintf("%s is not a version; it must be a whole number of at least %d",
			reads.Quote(s), minimum))
		return 0
	}

	return event.Version(n)
}

// Time returns a time, or the start of a date. It returns the zero time if the parameter is absent.
func (p *Params) Time(name string) time.Time { return p.parseTime(name, timetext.Start) }

// Until is like Time for an inclusive upper limit, so it returns the end of a date.
func (p *Params) Until(name string) time.Time { return p.parseTime(name, timetext.End) }

func (p *Params) parseTime(name string, parse func(text string) (time.Time, error)) time.Time {
	s := p.Values.Get(name)
	if s == "" {
		return time.Time{}
	}

	t, err := parse(s)
	if err != nil {
		p.Fail(name, err.Error()+PlusHint(s))
	}

	return t.Truncate(time.Microsecond) // the precision of the read models
}

// PlusHint returns a hint for an error message if a time contains a space, and otherwise "". The space is usually the
// "+" of a time zone offset, which a query string decodes as a space.
func PlusHint(s string) string {
	if strings.Contains(s, " ") {
		return "; write + as %2B"
	}

	return ""
}
