package api

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Proxies are the addresses of the proxies that are trusted to report, in X-Forwarded-* headers, where a request came
// from and which URL the client has requested. The zero value trusts none.
type Proxies []netip.Prefix

// SourceOf returns the address that a request came from: the address of the connection, or the address that a trusted
// proxy reports. In a chain of proxies, the source is the last untrusted address, because a client may have forged all
// addresses before it. SourceOf returns the zero Addr if the address is unknown.
func (p Proxies) SourceOf(r *http.Request) netip.Addr {
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}

	addr := peer.Addr().Unmap()
	if !p.trusts(addr) {
		return addr
	}

	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",") // the nearest hop is last
	for _, hop := range slices.Backward(hops) {
		next, err := parseHop(strings.TrimSpace(hop))
		if err != nil {
			return addr // the proxy reported no valid address, so the proxy itself counts as the source
		}

		addr = next
		if !p.trusts(addr) {
			return addr
		}
	}

	return addr
}

// Network returns the address under which requests are counted. For an IPv4 address, even one in IPv6 notation, that is
// the address itself. For an IPv6 address, it is the /64 prefix, because one customer owns the whole prefix and can use
// a different address for each request. The zero Addr is returned unchanged.
func Network(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if a.Is6() {
		const customerPrefixBits = 64
		if prefix, err := a.Prefix(customerPrefixBits); err == nil {
			return prefix.Addr()
		}
	}

	return a
}

// trusts reports whether an address belongs to a trusted proxy.
func (p Proxies) trusts(a netip.Addr) bool {
	return slices.ContainsFunc(p, func(n netip.Prefix) bool { return n.Contains(a) })
}

// parseHop parses an address with or without a port, and IPv6 with or without brackets.
func parseHop(s string) (netip.Addr, error) {
	if a, err := netip.ParseAddrPort(s); err == nil {
		return a.Addr().Unmap(), nil
	}

	a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"))
	return a.Unmap(), err
}
