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

// Gate is a hook for a transactional client. It blocks new connections while the client's last transaction hangs, so
// that the next transaction cannot join the hanging transaction. Checking new connections is enough, because a
// transaction can begin to hang only while a broker is stopping, and the client must then reconnect.
type Gate struct {
	Hanging
	Late
	// Committed returns the partitions of the last committed transaction; empty if there was none. It is called from
	// the client's goroutines.
	Committed func() kadm.TopicsSet
	// disconnected is set if a connection has ended since the last transaction began.
	disconnected atomic.Bool
}

// Begin begins a transaction. It returns an error such as ErrLate if the client must not begin one.
//
// If a connection has ended and the client uses version 1 of the transaction protocol, Begin first checks for a hanging
// transaction. A later check would be too late: with version 1, both transactions have the same epoch and cannot be
// distinguished.
func (g *Gate) Begin(ctx context.Context, session *kgo.GroupTransactSession) error {
	if err := g.Check(); err != nil {
		return err
	}

	if g.disconnected.Swap(false) && g.usesVersion1.Load() {
		if err := g.endLastIfHanging(ctx); err != nil {
			return err
		}
	}

	return session.Begin()
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (g *Gate) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { g.disconnected.Store(true) }

// gateTimeout limits how long a new connection waits for the check. Then the connection is closed, and the client
// retries.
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

// NeedsAdministrator reports whether only an administrator can fix an error of Hanging.End: either the brokers reject a
// request, or the transaction log does not show how a transaction was decided.
func NeedsAdministrator(err error) bool {
	kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
	rejected := isKafkaErr && !kafkaErr.Retriable
	return rejected || errors.Is(err, errUndecided)
}
