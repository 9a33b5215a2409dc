package proxy

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"strings"
)

// parsePrefix validates a path prefix such as /billing, and returns it without a trailing slash. A prefix needs no
// percent-encoding, so it can be joined with both encoded and decoded paths.
func parsePrefix(s string) (string, error) {
	prefix := strings.TrimSuffix(s, "/")
	if prefix == "" {
		return "", nil
	}

	needsEncoding := (&url.URL{Path: prefix}).EscapedPath() != prefix
	if prefix[0] != '/' || needsEncoding || ambiguous(prefix) || strings.Contains(s, "//") ||
		strings.Contains(prefix, ";") {
		return "", errors.New("must be a path such as /billing, without variables or special characters")
	}

	return prefix, nil
}

// hasPathPrefix reports whether a path begins with all segments of the prefix: /a/b has the prefix /a, but /ab has not.
func hasPathPrefix(path, prefix string) bool {
	return path == prefix || strings.HasPrefix(path, prefix+"/")
}

// rewritePath replaces StripPrefix with the path of the backend's address. The rest of the path keeps its encoding. It
// cannot lead out of the backend's path, because segmentsOf has rejected dot segments.
func (b *backend) rewritePath(u *url.URL) {
	// The prefix is removed by its number of segments, because the client may have encoded it, as in /%62illing.
	stripped := strings.Count(b.StripPrefix, "/")
	kept := strings.Split(u.EscapedPath(), "/")[1+stripped:]
	u.RawPath = cmp.Or(strings.Join(append([]string{b.url.Path}, kept...), "/"), "/")
	u.Path, _ = url.PathUnescape(u.RawPath) // segmentsOf has checked the encoding
}

// mount relates the URLs of a backend to the URLs that a client uses. Its prefixes have no trailing slash.
type mount struct {
	backendHost, backendPrefix string
	publicHost, publicPrefix   string
}

// mount returns the mount of the call's backend, which must be on another host. The public prefix includes the prefix
// that a proxy in front of the gateway has removed.
func (c *call) mount() mount {
	b := c.route.backend
	return mount{
		backendHost:   b.url.Host,
		backendPrefix: b.url.Path,
		publicHost:    c.forwarded.Host,
		publicPrefix:  strings.TrimSuffix(c.forwarded.Prefix, "/") + b.StripPrefix,
	}
}

// rewriteResponse converts the backend's URLs and paths in the header of a response to those that the client uses.
func (m mount) rewriteResponse(header http.Header) {
	for _, name := range []string{"Location", "Content-Location"} {
		for i, location := range header[name] {
			header[name][i] = m.publicLocation(location)
		}
	}

	for i, cookie := range header["Set-Cookie"] {
		header["Set-Cookie"][i] = m.publicCookie(cookie)
	}
}

// publicPath is the inverse of rewritePath. It returns a path unchanged if the gateway cannot reach the path, or if the
// backend has already added the prefix, as some frameworks do because of X-Forwarded-Prefix.
func (m mount) publicPath(path string) string {
	isPublic := m.backendPrefix == "" && hasPathPrefix(path, m.publicPrefix)
	if isPublic || !hasPathPrefix(path, m.backendPrefix) {
		return path
	}

	return cmp.Or(m.publicPrefix+strings.TrimPrefix(path, m.backendPrefix), "/")
}

// publicLocation returns the URL under which clients reach a location of the backend. URLs of other sites and relative
// paths are returned unchanged.
func (m mount) publicLocation(location string) string {
	u, err := url.Parse(location)
	if err != nil {
		return location
	}

	path := u.EscapedPath()
	switch {
	case u.Host == "" && (u.Scheme != "" || !strings.HasPrefix(path, "/")):
		return location
	case u.Host == "", strings.EqualFold(u.Host, m.publicHost):
	case strings.EqualFold(u.Host, m.backendHost):
		u.Scheme = ""
		u.User = nil
		u.Host = ""
	default:
		return location
	}

	path = m.publicPath(cmp.Or(path, "/"))
	if u.Host == "" && strings.HasPrefix(path, "//") {
		path = "/." + path // otherwise a browser would take the first segment for a host
	}

	u.RawPath = path
	if u.Path, err = url.PathUnescape(path); err != nil {
		return location
	}

	return u.String()
}

// publicCookie converts the Path attribute of a Set-Cookie header. Path=/ is kept, because it already covers the
// prefix, and because browsers require it for cookies whose names begin with __Host-.
func (m mount) publicCookie(cookie string) string {
	fields := strings.Split(cookie, ";")
	for i := 1; i < len(fields); i++ { // the first field is the cookie's name and value
		name, path, _ := strings.Cut(fields[i], "=")
		path = strings.TrimSpace(path)
		if strings.EqualFold(strings.TrimSpace(name), "Path") && strings.HasPrefix(path, "/") && path != "/" {
			fields[i] = name + "=" + m.publicPath(path)
		}
	}

	return strings.Join(fields, ";")
}
