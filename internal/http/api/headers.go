package api

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// How long a request waits for an outcome or for a read model.
const (
	DefaultWait = 10 * time.Second
	MaxWait     = 60 * time.Second
	// minWait lets "wait=0" still find what is already there.
	minWait = 100 * time.Millisecond
)

const maxPositions = 1024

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
	p, returns := preferences{wait: DefaultWait}, ""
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
						clip(value), MaxWait/time.Second))
			}

			p.waitSet = true
			p.wait = min(time.Duration(seconds)*time.Second, MaxWait)
		}
	}

	return p, nil
}

// patience returns how long to wait, which is at least minWait.
func (p preferences) patience() time.Duration { return max(p.wait, minWait) }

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

// positions reads Cqrs-After. It refuses positions that can never be reached, since waiting for them would only time
// out.
func (a *API) positions(h http.Header) ([]event.Position, error) {
	ps, err := event.ParsePositions(strings.Join(h.Values("Cqrs-After"), ","))
	switch {
	case err != nil:
		return nil, malformed("Cqrs-After", "it must be a comma-separated list of positions such as order/3@1024")
	case len(ps) > maxPositions:
		return nil, malformed("Cqrs-After",
			fmt.Sprintf("it has %d positions; at most %d are allowed", len(ps), maxPositions))
	}

	for _, p := range ps {
		if !slices.ContainsFunc(a.cfg.Aggregates, func(t *aggregates.Type) bool { return t.Log() == p.Aggregate }) {
			return nil, malformed("Cqrs-After", "there is no aggregate type "+clip(p.Aggregate))
		}
		if a.cfg.Partitions == nil {
			continue
		}

		if n := a.cfg.Partitions(p.Aggregate); p.Partition >= n {
			return nil, malformed("Cqrs-After",
				fmt.Sprintf("%s has no partition %d; there are %d, numbered from 0", p.Aggregate, p.Partition, n))
		}
	}

	return ps, nil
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
func clip(s string) string {
	const most = 64
	if len(s) > most {
		return strconv.Quote(strings.ToValidUTF8(s[:most], "") + "…")
	}

	return strconv.Quote(s)
}
