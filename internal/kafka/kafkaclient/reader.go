package kafkaclient

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Reader reads partitions without a consumer group.
type Reader struct{ *kgo.Client }

// NewReader returns a reader. connectionOptions are the options for reaching the brokers. readOptions select the
// records to read, with kgo.ConsumePartitions or kgo.ConsumeTopics. The reader returns only committed records unless an
// option overrides this.
func NewReader(connectionOptions []kgo.Opt, readOptions ...kgo.Opt) (*Reader, error) {
	opts := append([]kgo.Opt{}, connectionOptions...)
	opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	client, err := New(append(opts, readOptions...)...)
	if err != nil {
		return nil, err
	}

	return &Reader{client}, nil
}

// Close stops reading, and then closes the client. Without the first step, a client that is just discovering its
// partitions would begin to read them while it is being closed. That is a data race in franz-go (v1.22.4).
func (r *Reader) Close() {
	consumed := map[string][]int32{}
	for _, topic := range r.OptValue(kgo.ConsumeTopics).([]string) {
		consumed[topic] = []int32{0} // if a whole topic is read, removing one partition removes all of them
	}

	for topic, partitions := range r.OptValue(kgo.ConsumePartitions).(map[string]map[int32]kgo.Offset) {
		for p := range partitions {
			consumed[topic] = append(consumed[topic], p)
		}
	}

	r.RemoveConsumePartitions(consumed)
	r.Client.Close()
}

// CloneRecord returns a copy of a record for callers that keep it. Keeping the original would keep its whole fetch in
// memory.
func CloneRecord(r *kgo.Record) *kgo.Record {
	clone := *r
	clone.Headers = slices.Clone(r.Headers)
	buf := make([]byte, 0, ContentSize(r)) // one allocation for all fields
	copyOf := func(field []byte) []byte {
		if field == nil {
			return nil
		}

		buf = append(buf, field...)
		return slices.Clip(buf[len(buf)-len(field):])
	}
	clone.Key = copyOf(r.Key)
	clone.Value = copyOf(r.Value)
	for i := range clone.Headers {
		clone.Headers[i].Value = copyOf(r.Headers[i].Value)
	}

	return &clone
}

// ContentSize returns the number of bytes in a record's key, its value and the values of its headers.
func ContentSize(r *kgo.Record) int {
	size := len(r.Key) + len(r.Value)
	for i := range r.Headers {
		size += len(r.Headers[i].Value)
	}

	return size
}
