package txn

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestCounter is a hook for the clients of a session. It detects writes that got no response and may therefore
// still arrive.
//
// With version 1 of the transaction protocol, the brokers treat a late request as part of whichever transaction is
// open. For example, a late commit ends the next transaction before all its records are written (KAFKA-17754). A late
// request is harmless within the transaction that sent it, because it only repeats the client's retry. So after a
// request without a response, the epoch must change before the next transaction. Version 2 changes the epoch anyway
// (KIP-890), but the session applies the same rule to both versions. With version 1, a proxy that repeats a request
// after its response is not noticed.
//
// The zero value is ready to use.
type requestCounter struct {
	unanswered atomic.Int64
}

// anyUnanswered reports whether a request got no response. Call it between transactions, when no request is in flight.
func (c *requestCounter) anyUnanswered() bool { return c.unanswered.Load() != 0 }

// OnBrokerWrite implements kgo.HookBrokerWrite. A failed write also counts, because the whole request may have been
// sent.
func (c *requestCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if isWrite(key) {
		c.unanswered.Add(1)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (c *requestCounter) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if isWrite(key) && err == nil {
		c.unanswered.Add(-1)
	}
}

// isWrite reports whether requests with this Kafka API key are part of a transaction, or commit offsets.
func isWrite(key int16) bool {
	k := kmsg.Key(key)
	return k == kmsg.Produce || k == kmsg.AddPartitionsToTxn || k == kmsg.AddOffsetsToTxn ||
		k == kmsg.TxnOffsetCommit || k == kmsg.EndTxn || k == kmsg.OffsetCommit
}
