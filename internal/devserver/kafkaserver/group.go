package kafkaserver

import (
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file works around two bugs in kfake (commit 01f206a7e32c, groups.go). After either of them, a rebalance can end
// only at its timeout. Every join restarts that timeout, so members that keep retrying block their group forever.

// holdEarlySyncs lets members wait for the leader's assignment before kfake sees their requests. If a member expires or
// leaves while kfake has its request, it never gets a response, and kfake counts one joining member too few in the next
// rebalance. Call stop before the cluster is closed.
func holdEarlySyncs(cluster *kfake.Cluster) (stop func()) {
	const interval = 5 * time.Millisecond
	var isStopped atomic.Bool // GroupInfo would block on a closed cluster
	cluster.ControlKey(int16(kmsg.SyncGroup), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.SyncGroupRequest)
		for !isStopped.Load() && isEarly(req, cluster.GroupInfo(req.Group)) {
			cluster.SleepControl(func() { time.Sleep(interval) })
		}

		return nil, nil, false
	})

	return func() { isStopped.Store(true) }
}

// isEarly reports whether a member asks for an assignment that the group's leader has not sent yet.
func isEarly(req *kmsg.SyncGroupRequest, group *kfake.GroupInfo) bool {
	isFromLeader := len(req.GroupAssignment) > 0
	if isFromLeader || group == nil || group.State != "CompletingRebalance" || group.Epoch != req.Generation {
		return false
	}

	return slices.ContainsFunc(group.Members, func(m kfake.GroupMember) bool { return m.MemberID == req.MemberID })
}

// maxLinger limits how long a lingeringConn waits, because some requests never get a response. It is longer than the
// usual timeouts of rebalances.
const maxLinger = 10 * time.Minute

// lingeringConn hides the end of a connection until the last request has its response. kfake starts the session timeout
// of a new member only if it can queue the response to its join, so a member that dies while it joins would never
// expire.
type lingeringConn struct {
	net.Conn
	// owesResponse is true if data was read after the last write began.
	owesResponse atomic.Bool
	// released gets a value at each write, and at Close. Its capacity is 1.
	released chan struct{}
}

func newLingeringConn(conn net.Conn) *lingeringConn {
	return &lingeringConn{Conn: conn, released: make(chan struct{}, 1)}
}

func (c *lingeringConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.owesResponse.Store(true)
		return n, err
	}

	for err != nil && c.owesResponse.Load() {
		select {
		case <-c.released:
		case <-time.After(maxLinger):
			return 0, err
		}
	}

	return 0, err
}

func (c *lingeringConn) Write(p []byte) (int, error) {
	c.release()
	return c.Conn.Write(p)
}

func (c *lingeringConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

func (c *lingeringConn) release() {
	c.owesResponse.Store(false)
	select {
	case c.released <- struct{}{}:
	default:
	}
}
