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
	// removalPause is how long no member is removed after a removed process has turned out to be alive.
	removalPause = 10 * time.Minute
)

// member is a member of a consumer group.
type member struct {
	Process
	// id is the member ID that Kafka has assigned.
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
	nonce string
	// refused is true if the peer's host refused the connection, so no process listens on the port.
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
	// awaited is a group that the current process is about to join, or empty.
	awaited string
}

// newDetector returns a detector for the current process, which self identifies.
func newDetector(self Process) *detector {
	return &detector{
		self:           self,
		refusals:       map[peer]int{},
		removed:        map[membership][]string{},
		wronglyRemoved: map[string]bool{},
	}
}

// peers returns the processes to probe: in each group, the process that follows the current process (see next). It
// discards the counts of refused connections for all other processes. It returns no peers while removals are paused.
func (d *detector) peers(groups map[string][]member, now time.Time) []peer {
	next := map[peer]bool{}
	for group, members := range groups {
		if group == d.awaited {
			members = d.asIfJoined(members)
		}

		if p, ok := d.next(members); ok && !d.wronglyRemoved[p.Nonce] && !now.Before(d.pausedUntil) {
			next[p] = true
		}
	}

	maps.DeleteFunc(d.refusals, func(p peer, _ int) bool { return !next[p] })
	return slices.Collect(maps.Keys(next))
}

// asIfJoined returns the members with the current process. Its host is not known yet, so it gets that of a member. If
// that is wrong, a probe of a loopback address never returns the member's nonce, and so proves nothing.
func (d *detector) asIfJoined(members []member) []member {
	if len(members) == 0 {
		return nil
	}

	return append(slices.Clip(members), member{Process: d.self, host: members[0].host})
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
	return peer{Process: next.Process, addr: addr}, ok
}

// address returns the address of a member's operations port, and reports whether a process on ownHost can reach that
// address. A loopback address can be reached only from the member's host.
func address(target member, ownHost netip.Addr) (string, bool) {
	host, port, err := net.SplitHostPort(target.Ops)
	if err != nil {
		return "", false
	}

	ip, err := netip.ParseAddr(host)
	if err != nil {
		return "", false
	}

	if ip.IsUnspecified() {
		// The port listens on all interfaces, so use the address from which the member connects to its broker.
		ip = target.host
	}

	reachable := ip.IsValid() && (!ip.IsLoopback() || target.host == ownHost)
	return net.JoinHostPort(ip.String(), port), reachable
}

// recordProbe records the result of a probe, and reports whether it proves that the peer has died.
func (d *detector) recordProbe(probed peer, result probeResult) bool {
	refusals, wasReachable := d.refusals[probed]
	switch {
	case result.nonce == probed.Nonce:
		d.refusals[probed] = 0
	case !wasReachable: // the peer may never have been reachable at this address
	case result.refused:
		d.refusals[probed] = refusals + 1
		return refusals+1 >= refusalsForProof
	case result.nonce != "": // another process has its address
		return true
	default:
		d.refusals[probed] = 0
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

// replaces reports whether the current process started later than other, and has the same instance name. Two running
// processes never have the same name, so other must be dead.
func (d *detector) replaces(other Process) bool {
	sameInstance := other.Instance != "" && other.Instance == d.self.Instance && other.System == d.self.System
	return sameInstance && other.Nonce < d.self.Nonce && !d.wronglyRemoved[other.Nonce]
}

// toRemove returns the IDs of a group's members that belong to dead processes, and records them as removed.
func (d *detector) toRemove(group string, members []member, dead []Process, now time.Time) (ids []string) {
	if now.Before(d.pausedUntil) {
		return nil
	}

	for _, m := range members {
		if slices.Contains(dead, m.Process) {
			ids = append(ids, m.id)
			key := membership{group: group, nonce: m.Nonce}
			d.removed[key] = append(d.removed[key], m.id)
		}
	}

	return ids
}

// findRejoined returns a removed process that has joined the group again, which shows that the process was alive. The
// detector never removes that process again, and pauses all other removals for removalPause.
func (d *detector) findRejoined(group string, members []member, now time.Time) (Process, bool) {
	for _, m := range members {
		removedIDs, wasRemoved := d.removed[membership{group: group, nonce: m.Nonce}]
		rejoined := wasRemoved && !slices.Contains(removedIDs, m.id)
		if rejoined && !d.wronglyRemoved[m.Nonce] {
			d.wronglyRemoved[m.Nonce] = true
			d.pausedUntil = now.Add(removalPause)
			return m.Process, true
		}
	}

	return Process{}, false
}
