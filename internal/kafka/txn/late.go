package txn

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrLate means that a client must not begin another transaction. A new client with the same transactional ID may do
// so.
var ErrLate = errors.New("a transactional request got no response, and must not arrive during a later transaction")

// Late is a hook for a transactional client. It detects requests that got no response and may therefore still arrive.
//
// With version 2 of the transaction protocol, each transaction has a new producer epoch, and the brokers reject a late
// request (KIP-890). With version 1, the brokers treat a late request as part of whichever transaction is open. For
// example, a late abort removes the first records of the next transaction, whose remaining records are then committed
// (KAFKA-17754). A late request is harmless within the transaction that sent it, because it only repeats the client's
// retry. So after a request without a response, the epoch must change before the next transaction (ADR 38).
//
// The zero value is ready to use.
type Late struct {
	// outstanding counts the transactional requests that have got no response.
	outstanding atomic.Int64
	// usesVersion1 is set once the client has sent a request that only version 1 of the protocol needs.
	usesVersion1 atomic.Bool
}

// Check returns ErrLate if the client needs a new epoch. Call it between transactions, when no request is outstanding.
func (l *Late) Check() error {
	if l.usesVersion1.Load() && l.outstanding.Load() != 0 {
		return ErrLate
	}

	return nil
}

// OnBrokerWrite implements kgo.HookBrokerWrite. A failed write also counts, because the whole request may have been
// sent.
func (l *Late) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if k := kmsg.Key(key); k == kmsg.AddPartitionsToTxn || k == kmsg.AddOffsetsToTxn { // version 2 needs neither
		l.usesVersion1.Store(true)
	}
	if isTransactional(key) {
		l.outstanding.Add(1)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (l *Late) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if isTransactional(key) && err == nil {
		l.outstanding.Add(-1)
	}
}

// isTransactional reports whether requests with this Kafka API key are part of a transaction.
func isTransactional(key int16) bool {
	k := kmsg.Key(key)
	return k == kmsg.Produce || k == kmsg.AddPartitionsToTxn || k == kmsg.AddOffsetsToTxn ||
		k == kmsg.TxnOffsetCommit || k == kmsg.EndTxn
}
