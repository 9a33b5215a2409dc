package kafkaclient

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// newestBrokerTime is the newest time that a broker has stamped on a record which this process has read, in nanoseconds since
// 1970.
var newestBrokerTime atomic.Int64

// Now returns the current time, or the newest time that a broker has stamped on a record read by this process, if that
// is later. Signatures that brokers' clocks outdate are made with it, so that a slow clock here does not matter.
func Now() time.Time {
	now := time.Now()
	if stamped := time.Unix(0, newestBrokerTime.Load()); stamped.After(now) {
		return stamped
	}

	return now
}

// OnFetchRecordBuffered implements kgo.HookFetchRecordBuffered.
func (*fetchLimiter) OnFetchRecordBuffered(r *kgo.Record) {
	const logAppendTime = 1
	if r.Attrs.TimestampType() != logAppendTime {
		return
	}

	at := r.Timestamp.UnixNano()
	for seen := newestBrokerTime.Load(); at > seen && !newestBrokerTime.CompareAndSwap(seen, at); seen = newestBrokerTime.Load() {
	}
}
