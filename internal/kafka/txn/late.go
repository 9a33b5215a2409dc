package txn

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrLate means that a client must not begin another transaction. A new one with the same transactional ID may.
var ErrLate = errors.New("a transactional request got no response, and must not arrive during a later transaction")

// Late is a hook for a transactional client. It notices requests that got no response, and so may still be on their
// way.
//
// With transactions of version 2, each has its own producer epoch, and the brokers refuse a late request (KIP-890).
// With version 1, they take it for a part of whichever transaction is open: a late abort removes records that were
// acknowledged, and the rest is committed (KAFKA-17754). Within its own transaction, it only repeats what the client
// has sent again. So the epoch must change before the next one (ADR 38).
//
// The zero value is ready for use.
type Late struct {
	outstanding atomic.Int64
	usesVersion1        atomic.Bool
}

// Check returns ErrLate if the client needs a new epoch. Call it between transactions, when no request is outstanding.
func (l *Late) Check() error {
	if l.usesVersion1.Load() && l.outstanding.Load() != 0 {
		return ErrLate
	}

	return nil
}

// OnBrokerWrite implements kgo.HookBrokerWrite. A write that has failed counts, too: all of it may have left.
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

func isTransactional(key int16) bool {
	k := kmsg.Key(key)
	return k == kmsg.Produce || k == kmsg.AddPartitionsToTxn || k == kmsg.AddOffsetsToTxn ||
		k == kmsg.TxnOffsetCommit || k == kmsg.EndTxn
}
