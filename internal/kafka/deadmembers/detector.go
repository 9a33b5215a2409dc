package deadmembers

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// refusalsForProof is how many refused connections in a row prove that a process has died.
	refusalsForProof = 2
	// removalPause is how long nobody is removed after a proof was wrong.
	removalPause = 10 * time.Minute
)

// member is a member of a consumer group.
type member struct {
	Process
	id string
	// host is where its connections come from, as the broker sees it.
	host netip.Addr
}

// peer is another process, and the address at which this one asks for its nonce.
type peer struct {
	Process
	addr string
}

// probeResult is what came from a peer's address. The zero value is a timeout, or anything else that proves nothing.
type probeResult struct {
	nonce   string
	refused bool
}

// membership is the place of the process with a nonce in a consumer group.
type membership struct{ group, nonce string }

// detector decides whom to ask, and who has died. It does no I/O.
type detector struct {
	self Process
	// refusals counts the latest refusals in a row of each peer that has answered with its nonce.
	refusals map[peer]int
	// removed has the IDs of removed members.
	removed map[membership][]string
	// wronglyRemoved has the nonces of processes that were removed although they lived. What seemed to prove their death may
	// still be so, such as an operations port that nobody reaches.
	wronglyRemoved map[string]bool
	// pausedUntil is when proofs count again.
	pausedUntil time.Time
}

func newDetector(self Process) *detector {
	return &detector{self: self, refusals: map[peer]int{}, removed: map[membership][]string{}, wronglyRemoved: map[string]bool{}}
}

// peers returns whom to ask: the next process of each group, and forgets everything about others. While nobody is
// removed, nobody is asked.
func (d *detector) peers(groups map[string][]member, now time.Time) []peer {
	next := map[peer]bool{}
	for _, members := range groups {
		if p, ok := d.next(members); ok && !d.wronglyRemoved[p.Nonce] && !now.Before(d.pausedUntil) {
			next[p] = true
		}
	}

	maps.DeleteFunc(d.refusals, func(p peer, _ int) bool { return !next[p] })
	return slices.Collect(maps.Keys(next))
}

// next returns the process that follows this one in a group: the one with the next greater nonce or, after the last,
// with the least. There is none if this process is not a member, is alone, or cannot reach the next one.
func (d *detector) next(members []member) (peer, bool) {
	self := slices.IndexFunc(members, func(m member) bool { return m.Nonce == d.self.Nonce })
	others := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return m.Nonce == d.self.Nonce })
	if self < 0 || len(others) == 0 {
		return peer{}, false
	}

	// -1 before the end of the order, 1 after it
	round := func(m member) int { return cmp.Compare(d.self.Nonce, m.Nonce) }
	next := slices.MinFunc(others, func(a, b member) int {
		return cmp.Or(cmp.Compare(round(a), round(b)), cmp.Compare(a.Nonce, b.Nonce))
	})
	addr, ok := address(next, members[self].host)
	return peer{next.Process, addr}, ok
}

// address returns where a process on the host self reaches the operations port of a member. Only the member's own host
// reaches a port that listens on a loopback address, or a member that connects to its broker from one.
func address(m member, self netip.Addr) (string, bool) {
	host, port, err := net.SplitHostPort(m.Ops)
	if err != nil {
		return "", false
	}

	ip, err := netip.ParseAddr(host)
	if err != nil {
		return "", false
	}
	if ip.IsUnspecified() {
		ip = m.host
	}

	return net.JoinHostPort(ip.String(), port), ip.IsValid() && (!ip.IsLoopback() || m.host == self)
}

// recordProbe records an answer, and reports whether it proves that the peer has died.
func (d *detector) recordProbe(p peer, a probeResult) bool {
	refusals, answered := d.refusals[p]
	switch {
	case a.nonce == p.Nonce:
		d.refusals[p] = 0
	case !answered: // it may never have been reachable there
	case a.refused:
		d.refusals[p] = refusals + 1
		return refusals+1 >= refusalsForProof
	case a.nonce != "": // another process has its address
		return true
	default:
		d.refusals[p] = 0
	}

	return false
}

// hasSuspect reports whether a peer has refused a connection, so that it should soon be asked again.
func (d *detector) hasSuspect() bool {
	for _, n := range d.refusals {
		if n > 0 {
			return true
		}
	}

	return false
}

// replaces reports whether this process is a later one with the same instance name, which two never have at a time.
func (d *detector) replaces(p Process) bool {
	return !d.wronglyRemoved[p.Nonce] && p.Instance != "" && p.Instance == d.self.Instance && p.System == d.self.System &&
		p.Nonce < d.self.Nonce
}

// toRemove returns the IDs of a group's members that belong to the dead, and remembers them.
func (d *detector) toRemove(group string, members []member, dead []Process, now time.Time) (ids []string) {
	if now.Before(d.pausedUntil) {
		return nil
	}

	for _, m := range members {
		if slices.Contains(dead, m.Process) {
			ids = append(ids, m.id)
			at := membership{group, m.Nonce}
			d.removed[at] = append(d.removed[at], m.id)
		}
	}

	return ids
}

// findRejoined returns a removed process that has joined the group again. So it was alive. It is not removed again, and
// nobody else is for a while.
func (d *detector) findRejoined(group string, members []member, now time.Time) (Process, bool) {
	for _, m := range members {
		if ids, ok := d.removed[membership{group, m.Nonce}]; ok && !slices.Contains(ids, m.id) && !d.wronglyRemoved[m.Nonce] {
			d.wronglyRemoved[m.Nonce] = true
			d.pausedUntil = now.Add(removalPause)
			return m.Process, true
		}
	}

	return Process{}, false
}
