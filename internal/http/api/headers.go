package api

import (
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// SingleHeader returns the value of a header and whether the header is present. A repeated header is an error.
func SingleHeader(h http.Header, name string) (string, bool, error) {
	values := h.Values(name)
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return strings.TrimSpace(values[0]), true, nil
	}

	return "", false, Malformed(name, "it may be given only once")
}

// Preferences contains the supported preferences of the header Prefer (RFC 7240). Other preferences are ignored, as the
// RFC requires.
type Preferences struct {
	// Wait is the value of "wait=N", or the default. See Timeout.
	Wait time.Duration
	// Async is set by "respond-async".
	Async bool
	// HasWait is set if the header contains "wait", even with the default value.
	HasWait bool
	// Minimal is set by "return=minimal". It omits the state from the response.
	Minimal bool
	// AllStates is set by "return=all-states". It adds the states of a transaction's other streams to the response.
	AllStates bool
}

// ParsePreferences parses the header Prefer. With an error, it returns the default of Wait.
func ParsePreferences(h http.Header) (Preferences, error) {
	prefer := Preferences{Wait: reads.DefaultWait}
	returnValue := ""
	for _, preference := range SplitList(h.Values("Prefer")) {
		preference, _, _ = strings.Cut(preference, ";")
		name, value, _ := strings.Cut(preference, "=")
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "respond-async":
			prefer.Async = true
		case "return":
			if returnValue == "" { // only the first occurrence counts
				returnValue = strings.Trim(strings.TrimSpace(value), `"`)
				prefer.Minimal = strings.EqualFold(returnValue, "minimal")
				prefer.AllStates = strings.EqualFold(returnValue, "all-states")
			}
		case "wait":
			if prefer.HasWait {
				continue // only the first occurrence counts
			}

			value = strings.Trim(strings.TrimSpace(value), `"`)
			seconds, err := strconv.ParseUint(value, 10, 31) // 31 bits, so that the duration cannot overflow
			if err != nil {
				return prefer, Malformed("Prefer",
					fmt.Sprintf("wait is %s; it must be a whole number of seconds, 0 to %d",
						reads.Quote(value), reads.MaxWait/time.Second))
			}

			prefer.HasWait = true
			prefer.Wait = min(time.Duration(seconds)*time.Second, reads.MaxWait)
		}
	}

	return prefer, nil
}

// Timeout returns how long to wait, which is at least reads.MinWait.
func (p Preferences) Timeout() time.Duration { return max(p.Wait, reads.MinWait) }

// ParseNatural parses a whole number without a sign.
func ParseNatural(s string) (int64, bool) {
	n, err := strconv.ParseUint(s, 10, 63)
	return int64(n), err == nil
}

// SplitList splits headers whose values are comma-separated lists.
func SplitList(values []string) []string {
	var out []string
	for _, v := range values {
		for part := range strings.SplitSeq(v, ",") {
			part = strings.TrimSpace(part)
			if part != "" {
				out = append(out, part)
			}
		}
	}

	return out
}

// notModified reports whether If-None-Match names the entity tag. It uses the weak comparison (RFC 9110, 13.1.2).
func notModified(h http.Header, etag string) bool {
	return slices.ContainsFunc(SplitList(h.Values("If-None-Match")), func(tag string) bool {
		return tag == "*" || strings.TrimPrefix(tag, "W/") == etag
	})
}

// VersionTag returns the entity tag of a stream's version.
func VersionTag(v event.Version) string { return `"` + strconv.FormatInt(int64(v), 10) + `"` }

// The content types in which a query can respond, in addition to JSON.
const (
	// EventsContentType is the content type of server-sent events.
	EventsContentType = "text/event-stream"
	CSVContentType    = "text/csv"
)

// AcceptsEvents reports whether a request Prefers server-sent events.
func AcceptsEvents(r *http.Request) bool { return Prefers(r, EventsContentType) }

// Prefers reports whether a request is a GET whose Accept header prefers a content type to the others that a query can
// have, because it has a higher weight (q), or has the same weight and comes first.
func Prefers(r *http.Request, contentType string) bool {
	if r.Method != http.MethodGet {
		return false
	}

	accept := strings.ToLower(strings.Join(r.Header["Accept"], ","))
	if !strings.Contains(accept, contentType) {
		return false
	}

	best := ""
	bestWeight := 0.0
	for item := range strings.SplitSeq(accept, ",") {
		typ, params, _ := mime.ParseMediaType(item) // an invalid item matches neither type
		weight, err := strconv.ParseFloat(params["q"], 64)
		if err != nil {
			weight = 1
		}

		if (typ == EventsContentType || typ == CSVContentType || typ == "application/json") && weight > bestWeight {
			best = typ
			bestWeight = weight
		}
	}

	return best == contentType
}
