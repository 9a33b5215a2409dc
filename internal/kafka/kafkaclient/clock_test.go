package kafkaclient

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Now follows a broker's clock if that is ahead of the local clock. Producers' timestamps are ignored.
func TestNowIsNotBehindTheBrokers(t *testing.T) {
	t.Cleanup(func() { newestBrokerTime.Store(0) })
	const producers, brokers = 0, 1
	ahead := time.Now().Add(time.Hour)
	read := func(at time.Time, timestampType int8) {
		r := &kgo.Record{Timestamp: at, Attrs: kgo.NewRecordAttrs(kgo.RecordAttrsOpts{TimestampType: timestampType})}
		new(fetchLimiter).OnFetchRecordBuffered(r)
	}
	read(ahead.Add(time.Hour), producers)
	if now := Now(); now.After(ahead) {
		t.Errorf("a producer's timestamp moved Now to %v", now)
	}

	read(ahead, brokers)
	read(ahead.Add(-2*time.Hour), brokers)
	if now := Now(); !now.Equal(ahead) {
		t.Errorf("Now is %v, want the broker's time %v", now, ahead)
	}
}
