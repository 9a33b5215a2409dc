package txn

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// gate is a hook for the clients of a session. It blocks new connections while a transaction of the session hangs (see
// [Hanging]), so that the next transaction with the same ID cannot join the hanging transaction. Checking new
// connections is enough, because a transaction can begin to hang only while its coordinator is stopping, and the
// producer must then reconnect.
type gate struct {
	cfg *Config
	// off is true if the Kafka user may not write markers. The session then repeats its decisions (see repeat.go).
	off bool
	// disconnected is set if a connection has ended since the last call of checkIfDisconnected.
	disconnected atomic.Bool
}

// checkIfDisconnected ends hanging transactions if a connection has ended. Version 1 of the transaction protocol needs
// this check before each transaction. A later check would be too late, because both transactions would have the same
// epoch and could not be distinguished.
func (g *gate) checkIfDisconnected(ctx context.Context) error {
	if !g.disconnected.Swap(false) {
		return nil
	}

	return g.endLastIfHanging(ctx)
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (g *gate) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { g.disconnected.Store(true) }

// gateTimeout limits how long a new connection waits for the check. Then the connection is closed, and the client
// retries.
const gateTimeout = 10 * time.Second

// OnBrokerConnect implements kgo.HookBrokerConnect. It runs before anything is sent.
func (g *gate) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if err == nil && g.endLastIfHanging(context.Background()) != nil {
		_ = conn.Close()
	}
}

// endLastIfHanging ends the last transaction if it hangs. An error means that some brokers are not available yet.
func (g *gate) endLastIfHanging(ctx context.Context) error {
	if g.off {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, gateTimeout)
	defer cancel()
	err := g.cfg.Hanging.End(ctx, g.cfg.Written())
	if NeedsAdministrator(err) {
		g.cfg.Hanging.Log.Warn("cannot check whether the last transaction hangs, or cannot end it", "error", err)
		return nil
	}

	return err
}

// NeedsAdministrator reports whether only an administrator can fix an error of Hanging.End: the brokers reject or lack
// a request, or the transaction log does not show how a transaction was decided.
func NeedsAdministrator(err error) bool {
	kafkaErr, isKafkaErr := errors.AsType[*kerr.Error](err)
	rejected := isKafkaErr && !kafkaErr.Retriable
	return rejected || errors.Is(err, kafkaclient.ErrUnsupported) || errors.Is(err, errUndecided)
}
