package txn

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Gate is a hook for a transactional client. It keeps a new connection from being used while the client's last
// transaction hangs. A broker skips markers only while it is stopping, so the client must reconnect before its next
// transaction could join the one that hangs.
type Gate struct {
	Hanging
	Late
	// Committed returns the partitions of the last committed transaction; empty if there was none. It is called from
	// the client's goroutines.
	Committed func() kadm.TopicsSet
	// disconnected is set if a connection has ended since the last transaction began.
	disconnected atomic.Bool
}

// Begin begins a transaction, or returns an error if the client must not, such as ErrLate. With transactions of version
// 1, it first looks for one that hangs, if a connection has ended: once the next has begun, the two cannot be told
// apart.
func (g *Gate) Begin(ctx context.Context, sess *kgo.GroupTransactSession) error {
	if err := g.Check(); err != nil {
		return err
	}

	if g.disconnected.Swap(false) && g.usesVersion1.Load() {
		if err := g.endLastIfHanging(ctx); err != nil {
			return err
		}
	}

	return sess.Begin()
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (g *Gate) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { g.disconnected.Store(true) }

// gateTimeout is how long a connection may wait. After that it is closed, and the client tries again.
const gateTimeout = 10 * time.Second

// OnBrokerConnect implements kgo.HookBrokerConnect. It runs before anything is sent.
func (g *Gate) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if err == nil && g.endLastIfHanging(context.Background()) != nil {
		_ = conn.Close()
	}
}

// endLastIfHanging ends the last transaction if it hangs. An error means that some brokers are not available yet.
func (g *Gate) endLastIfHanging(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gateTimeout)
	defer cancel()
	err := g.End(ctx, g.Committed())
	if NeedsAdministrator(err) {
		g.Log.Warn("cannot check whether the last transaction hangs, or cannot end it", "error", err)
		return nil
	}

	return err
}

// NeedsAdministrator reports whether an error of End will not go away without an administrator's help: the brokers
// refuse a request, or the log does not show how a transaction was decided.
func NeedsAdministrator(err error) bool {
	refused, ok := errors.AsType[*kerr.Error](err)
	return ok && !refused.Retriable || errors.Is(err, errUndecided)
}
