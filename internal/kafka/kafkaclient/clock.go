package kafkaclient

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// newestBrokerTime is the newest time that a broker has stamped on a record which this process has read, in nanoseconds
// since 1970.
var newestBrokerTime atomic.Int64

// Now returns the local time or the newest broker timestamp that this process has read, whichever is later. Use it for
// signatures whose expiry is checked against broker timestamps, so that a slow local clock does not make them expire.
func Now() time.Time {
	now := time.Now()
	if stamped := time.Unix(0, newestBrokerTime.Load()); stamped.After(now) {
		return stamped
	}

	return now
}

// OnFetchRecordBuffered implements kgo.HookFetchRecordBuffered. It keeps newestBrokerTime up to date.
func (*fetchLimiter) OnFetchRecordBuffered(r *kgo.Record) {
	const logAppendTime = 1 // the type of a timestamp that the broker has set
	if r.Attrs.TimestampType() != logAppendTime {
		return
	}

	stamped := r.Timestamp.UnixNano()
	for {
		seen := newestBrokerTime.Load()
		if stamped <= seen || newestBrokerTime.CompareAndSwap(seen, stamped) {
			return
		}
	}
}
