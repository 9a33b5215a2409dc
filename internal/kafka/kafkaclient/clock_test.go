package kafkaclient

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A broker's clock counts if it is ahead of this machine's. Producers' timestamps prove nothing.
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
		t.Errorf("a producer's timestamp made it %v", now)
	}

	read(ahead, brokers)
	read(ahead.Add(-2*time.Hour), brokers)
	if now := Now(); !now.Equal(ahead) {
		t.Errorf("it is %v, but a broker has said %v", now, ahead)
	}
}
