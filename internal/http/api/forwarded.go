package api

import (
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// Forwarded describes the URL that a client has requested. Behind a proxy, it can differ from the URL that the server
// sees, for example because the proxy terminates TLS.
type Forwarded struct {
	// Proto is "http" or "https".
	Proto string
	// Host is the value of the client's Host header, which may include a port.
	Host string
	// Port and Prefix are empty unless a proxy has reported them. Prefix is the part of the path that the proxy has
	// removed, such as /shop.
	Port, Prefix string
}

var (
	// forwardedHost matches a name or an IP address, with an optional port.
	forwardedHost = regexp.MustCompile(`^([\w.-]+|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?$`)
	// forwardedPrefix matches a path. It excludes a leading "//", which would name another host in a redirect.
	forwardedPrefix = regexp.MustCompile(`^(/[\w.~%-]+)+/?$`)
)

// ForwardedOf returns the URL that the client has requested. If the request comes from a trusted proxy, the headers
// X-Forwarded-Proto, X-Forwarded-Host, X-Forwarded-Port and X-Forwarded-Prefix count. Invalid values are ignored.
//
// Some proxies append to these headers. The first protocol and the first port count, because they describe the client's
// connection. The last host and the last prefix count, because a client could otherwise direct links to its own site.
func (p Proxies) ForwardedOf(r *http.Request) Forwarded {
	result := Forwarded{Proto: "http", Host: r.Host}
	if r.TLS != nil {
		result.Proto = "https"
	}

	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || !p.trusts(peer.Addr().Unmap()) {
		return result
	}

	switch strings.ToLower(firstValue(r.Header, "X-Forwarded-Proto")) {
	case "https", "wss": // Traefik reports ws and wss for WebSocket handshakes
		result.Proto = "https"
	case "http", "ws":
		result.Proto = "http"
	}

	port := firstValue(r.Header, "X-Forwarded-Port")
	if number, err := strconv.ParseUint(port, 10, 16); err == nil && number > 0 {
		result.Port = port
	}
	if host := lastValue(r.Header, "X-Forwarded-Host"); forwardedHost.MatchString(host) {
		result.Host = host
	}
	if prefix := lastValue(r.Header, "X-Forwarded-Prefix"); forwardedPrefix.MatchString(prefix) {
		result.Prefix = prefix
	}

	return result
}

// SetHeaders sets the X-Forwarded-* headers that describe the URL to the next server.
func (f Forwarded) SetHeaders(h http.Header) {
	h.Set("X-Forwarded-Proto", f.Proto)
	h.Set("X-Forwarded-Host", f.Host)
	if f.Port != "" {
		h.Set("X-Forwarded-Port", f.Port)
	}
	if f.Prefix != "" {
		h.Set("X-Forwarded-Prefix", f.Prefix)
	}
}

// firstValue returns the first element of a header that is a comma-separated list.
func firstValue(h http.Header, name string) string {
	first, _, _ := strings.Cut(h.Get(name), ",")
	return strings.TrimSpace(first)
}

// lastValue returns the last element of a header that is a comma-separated list.
func lastValue(h http.Header, name string) string {
	list := strings.Join(h.Values(name), ",")
	return strings.TrimSpace(list[strings.LastIndexByte(list, ',')+1:])
}
