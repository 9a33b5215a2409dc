package api

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// one returns the value of a header that may be given only once.
func one(h http.Header, name string) (string, bool, error) {
	values := h.Values(name)
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return strings.TrimSpace(values[0]), true, nil
	}

	return "", false, malformed(name, "it may be given only once")
}

// preferences are those of the header Prefer (RFC 7240) that the API supports. Others are ignored, as the RFC requires.
type preferences struct {
	wait  time.Duration
	async bool
	// waitSet distinguishes "wait=10" from the default.
	waitSet bool
	// minimal leaves the state out of the answer.
	minimal bool
}

func preferred(h http.Header) (preferences, error) {
	p := preferences{wait: queryservice.DefaultWait}
	returns := ""
	for _, part := range list(h.Values("Prefer")) {
		part, _, _ = strings.Cut(part, ";")
		name, value, _ := strings.Cut(part, "=")
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "respond-async":
			p.async = true
		case "return":
			if returns == "" { // the first one counts
				returns = strings.Trim(strings.TrimSpace(value), `"`)
				p.minimal = strings.EqualFold(returns, "minimal")
			}
		case "wait":
			if p.waitSet {
				continue // the first one counts
			}

			value = strings.Trim(strings.TrimSpace(value), `"`)
			seconds, err := strconv.ParseUint(value, 10, 31)
			if err != nil {
				return p, malformed("Prefer",
					fmt.Sprintf("wait is %s; it must be a whole number of seconds, 0 to %d",
						clip(value), queryservice.MaxWait/time.Second))
			}

			p.waitSet = true
			p.wait = min(time.Duration(seconds)*time.Second, queryservice.MaxWait)
		}
	}

	return p, nil
}

// patience returns how long to wait, which is at least queryservice.MinWait.
func (p preferences) patience() time.Duration { return max(p.wait, queryservice.MinWait) }

// expectedVersion reads If-Match and If-None-Match of a command. It is nil without them.
func expectedVersion(h http.Header) (*event.Version, error) {
	match, has, err := one(h, "If-Match")
	if err != nil {
		return nil, err
	}

	none, hasNone, err := one(h, "If-None-Match")
	switch {
	case err != nil:
		return nil, err
	case has && hasNone:
		return nil, malformed("If-Match", "it cannot be given together with If-None-Match")
	case hasNone && none != "*":
		return nil, malformed("If-None-Match", `it must be *, which means that the aggregate must not exist`)
	case hasNone:
		return new(event.Version(0)), nil
	case !has:
		return nil, nil
	}

	if len(match) > 2 && match[0] == '"' && match[len(match)-1] == '"' {
		if v, ok := natural(match[1 : len(match)-1]); ok {
			return new(event.Version(v)), nil
		}
	}

	return nil, malformed("If-Match", `it must be a version in quotes, such as "7"`)
}

// natural parses a whole number without a sign.
func natural(s string) (int64, bool) {
	if s == "" || strings.Trim(s, "0123456789") != "" {
		return 0, false
	}

	n, err := strconv.ParseInt(s, 10, 64)
	return n, err == nil
}

// list splits headers whose values are comma-separated lists.
func list(values []string) []string {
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

// notModified reports whether If-None-Match names the entity tag; it compares weakly (RFC 9110, 13.1.2).
func notModified(h http.Header, etag string) bool {
	for _, tag := range list(h.Values("If-None-Match")) {
		if tag == "*" || strings.TrimPrefix(tag, "W/") == etag {
			return true
		}
	}

	return false
}

func versionTag(v event.Version) string { return `"` + strconv.FormatInt(int64(v), 10) + `"` }

// commandPath returns the path of a command's outcome.
func commandPath(plural string, stream event.StreamID, commandID string) string {
	return "/v1/" + plural + "/" + url.PathEscape(string(stream)) + "/commands/" + url.PathEscape(commandID)
}

// clip shortens and quotes a caller's text for an error message.
func clip(s string) string { return queryservice.Quote(s) }
