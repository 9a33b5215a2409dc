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
	// removalPause is how long no member is removed after a proof was wrong.
	removalPause = 10 * time.Minute
)

// member is a member of a consumer group.
type member struct {
	Process
	id string
	// host is the source address of the member's connections, as the broker sees it.
	host netip.Addr
}

// peer is another process, with the address at which the current process probes it.
type peer struct {
	Process
	addr string
}

// probeResult is the result of requesting a peer's nonce. The zero value stands for a timeout or any other result that
// proves nothing.
type probeResult struct {
	nonce   string
	refused bool
}

// membership identifies a process, by its nonce, in a consumer group.
type membership struct{ group, nonce string }

// detector decides which processes to probe and which processes have died. It does no I/O.
type detector struct {
	self Process
	// refusals counts the consecutive refused connections of each peer. It contains only peers that have returned their
	// nonce.
	refusals map[peer]int
	// removed contains the IDs of removed members.
	removed map[membership][]string
	// wronglyRemoved contains the nonces of processes that were removed although they were alive. The cause of the
	// wrong proof may persist, such as an unreachable operations port.
	wronglyRemoved map[string]bool
	// pausedUntil is the time when removals resume after a wrong proof.
	pausedUntil time.Time
}

func newDetector(self Process) *detector {
	return &detector{
		self:           self,
		refusals:       map[peer]int{},
		removed:        map[membership][]string{},
		wronglyRemoved: map[string]bool{},
	}
}

// peers returns the processes to probe, which are the next process of each group. It discards the counts of all other
// processes. It returns no peers while removals are paused.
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

// next returns the process that follows the current process in a group. Members form a ring that is ordered by nonce.
// next returns false if the current process is not a member, is the only member, or cannot reach the next process.
func (d *detector) next(members []member) (peer, bool) {
	self := slices.IndexFunc(members, func(m member) bool { return m.Nonce == d.self.Nonce })
	others := slices.DeleteFunc(slices.Clone(members), func(m member) bool { return m.Nonce == d.self.Nonce })
	if self < 0 || len(others) == 0 {
		return peer{}, false
	}

	// side is -1 for greater nonces, which come first, and 1 for smaller nonces, which follow after the ring wraps
	// around.
	side := func(m member) int { return cmp.Compare(d.self.Nonce, m.Nonce) }
	next := slices.MinFunc(others, func(a, b member) int {
		return cmp.Or(cmp.Compare(side(a), side(b)), cmp.Compare(a.Nonce, b.Nonce))
	})
	addr, ok := address(next, members[self].host)
	return peer{next.Process, addr}, ok
}

// address returns the address at which a process on the host self reaches the operations port of a member. If the port
// listens on a loopback address, or the member connects to its broker from a loopback address, only the member's host
// can reach the port.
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

	reachable := ip.IsValid() && (!ip.IsLoopback() || m.host == self)
	return net.JoinHostPort(ip.String(), port), reachable
}

// recordProbe records the result of a probe, and reports whether it proves that the peer has died.
func (d *detector) recordProbe(p peer, a probeResult) bool {
	refusals, wasReachable := d.refusals[p]
	switch {
	case a.nonce == p.Nonce:
		d.refusals[p] = 0
	case !wasReachable: // the peer may never have been reachable at this address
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

// hasSuspect reports whether a peer has refused a connection, and should therefore be probed again soon.
func (d *detector) hasSuspect() bool {
	for _, n := range d.refusals {
		if n > 0 {
			return true
		}
	}

	return false
}

// replaces reports whether the current process is a successor of p with the same instance name. Two processes never
// have the same name at the same time, so p must be dead.
func (d *detector) replaces(p Process) bool {
	sameInstance := p.Instance != "" && p.Instance == d.self.Instance && p.System == d.self.System
	return sameInstance && p.Nonce < d.self.Nonce && !d.wronglyRemoved[p.Nonce]
}

// toRemove returns the IDs of a group's members that belong to dead processes, and records them as removed.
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

// findRejoined returns a removed process that has joined the group again, which shows that the process was alive. The
// detector never removes that process again, and pauses all other removals for removalPause.
func (d *detector) findRejoined(group string, members []member, now time.Time) (Process, bool) {
	for _, m := range members {
		removedIDs, wasRemoved := d.removed[membership{group, m.Nonce}]
		rejoined := wasRemoved && !slices.Contains(removedIDs, m.id)
		if rejoined && !d.wronglyRemoved[m.Nonce] {
			d.wronglyRemoved[m.Nonce] = true
			d.pausedUntil = now.Add(removalPause)
			return m.Process, true
		}
	}

	return Process{}, false
}
