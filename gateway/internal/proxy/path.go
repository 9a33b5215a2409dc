package proxy

import (
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// segmentsOf splits the path of a request as it was sent, and decodes the segments. A server that decodes the path
// before it splits it would see a different path. So ambiguous paths are rejected: paths with "." or ".." in any
// encoding, with backslashes, or with control characters. hasSlash is true if a segment contains an encoded slash,
// which only some routes allow. Two consecutive slashes produce an empty segment, which no route matches.
func segmentsOf(u *url.URL) (segments []string, hasSlash bool, err error) {
	escaped := u.EscapedPath()
	if escaped == "" || escaped[0] != '/' {
		return nil, false, api.NewProblem(api.CodeMalformed, "The path must begin with a slash.")
	}

	segments = strings.Split(escaped[1:], "/")
	for i, segment := range segments {
		if strings.IndexByte(segment, '%') >= 0 {
			if segment, err = url.PathUnescape(segment); err != nil {
				return nil, false, api.NewProblem(api.CodeMalformed, "The path has a broken percent-encoding.")
			}

			segments[i] = segment
			hasSlash = hasSlash || strings.IndexByte(segment, '/') >= 0
		}

		if ambiguous(segment) {
			return nil, false, api.NewProblem(api.CodeMalformed,
				"The path must not contain dot segments, backslashes or control characters.")
		}
	}

	return segments, hasSlash, nil
}

// ambiguous reports whether a backend, or a proxy in front of it, may interpret a segment differently than the
// gateway does.
func ambiguous(s string) bool {
	// Look for control characters (0x7f is DEL) and backslashes.
	for i := range len(s) {
		if c := s[i]; c < ' ' || c == 0x7f || c == '\\' {
			return true
		}
	}

	for part := range strings.SplitSeq(s, "/") {
		// "..;x" is ".." to servers that support matrix parameters.
		if name, _, _ := strings.Cut(part, ";"); name == "." || name == ".." {
			return true
		}
	}

	return false
}
