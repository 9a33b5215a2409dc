// Package validate checks the topics and the read models against their documented formats. Instead of the code under
// test, it uses a plain Kafka client, SQL, HTTP and the generated protobuf types.
package validate

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Aggregates are the aggregate types whose topics are read.
var Aggregates = []string{"order", "customer"}

// Record is a record with its headers by name.
type Record struct {
	Aggregate     string
	Partition     int32
	Offset        int64
	Key           string
	Headers       map[string]string
	Value         []byte
	Transactional bool
	Timestamp     time.Time
}

func (r *Record) String() string {
	return fmt.Sprintf("%s/%d@%d %s", r.Aggregate, r.Partition, r.Offset, r.Key)
}

// Number returns a header that must be a number.
func (r *Record) Number(header string) (int64, error) {
	n, err := strconv.ParseInt(r.Headers[header], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: header %s is %q", r, header, r.Headers[header])
	}

	return n, nil
}

// Log holds the committed records of the topics. The records of a partition are in the order of their offsets.
type Log struct {
	Commands []Record
	Events   []Record
	Outcomes []Record
	// partitions is the number of partitions of each topic.
	partitions int32
}

// Ends returns the sum of the end offsets of topics such as "order.events", as a cheap measure of progress.
func Ends(ctx context.Context, admin *kadm.Client, system harness.Target, topics ...string) (sum int64, err error) {
	names := make([]string, len(topics))
	for i, topic := range topics {
		names[i] = system.Topic(topic)
	}

	listed, err := kafkaclient.Complete(admin.ListEndOffsets(ctx, names...))
	if err != nil {
		return 0, err
	}

	listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum, nil
}

// ReadLog reads all topics up to their current ends. No transaction may be open.
func ReadLog(ctx context.Context, system harness.Target) (*Log, error) {
	return ReadLogOf(ctx, system, Aggregates...)
}

// ReadLogOf is like ReadLog, for the named aggregate types or consistency boundaries.
func ReadLogOf(ctx context.Context, system harness.Target, aggregates ...string) (*Log, error) {
	log := &Log{}
	type target struct {
		aggregate string
		into      *[]Record
	}
	targets := map[string]target{}
	var topics []string
	for _, aggregateName := range aggregates {
		for name, into := range map[string]*[]Record{
			"commands": &log.Commands,
			"events":   &log.Events,
			"outcomes": &log.Outcomes,
		} {
			topic := system.Topic(aggregateName + "." + name)
			targets[topic] = target{aggregateName, into}
			topics = append(topics, topic)
		}
	}

	partitions, err := readTopics(ctx, system, topics, func(r *kgo.Record) {
		to := targets[r.Topic]
		*to.into = append(*to.into, record(to.aggregate, r))
	})
	if err != nil {
		return nil, err
	}

	log.partitions = partitions
	return log, nil
}

// ReadTopic returns the committed records of any topic, such as an outbound topic. No transaction may be open.
func ReadTopic(ctx context.Context, system harness.Target, topic string) ([]Record, error) {
	var records []Record
	_, err := readTopics(ctx, system, []string{topic}, func(r *kgo.Record) {
		records = append(records, record(topic, r))
	})
	return records, err
}

// readTopics calls visit with the committed records of the topics, up to their current ends. It returns the largest
// number of partitions of a topic.
func readTopics(
	ctx context.Context,
	system harness.Target,
	topics []string,
	visit func(*kgo.Record),
) (partitions int32, err error) {
	ctx, cancel := context.WithTimeout(ctx, harness.Timeout)
	defer cancel()
	reader, err := kafkaclient.NewReader([]kgo.Opt{kgo.SeedBrokers(system.Seeds()...), kgo.DisableClientMetrics()},
		kgo.ConsumeTopics(topics...),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords(),
		kgo.FetchMaxWait(100*time.Millisecond))
	if err != nil {
		return 0, err
	}
	defer reader.Close()
	ends, err := kafkaclient.Complete(kadm.NewClient(reader.Client).ListEndOffsets(ctx, topics...))
	if err != nil {
		return 0, err
	}

	unread := map[string]map[int32]bool{}
	ends.Each(func(o kadm.ListedOffset) {
		partitions = max(partitions, o.Partition+1)
		if o.Offset > 0 {
			if unread[o.Topic] == nil {
				unread[o.Topic] = map[int32]bool{}
			}

			unread[o.Topic][o.Partition] = true
		}
	})
	for len(unread) > 0 {
		fetches := reader.PollFetches(ctx)
		if err := ctx.Err(); err != nil {
			return 0, fmt.Errorf("read the log, partitions left: %v: %w", unread, err)
		}

		if err := fetches.Err(); err != nil {
			return 0, err
		}

		fetches.EachRecord(func(r *kgo.Record) {
			end, _ := ends.Lookup(r.Topic, r.Partition)
			if r.Offset < end.Offset && !r.Attrs.IsControl() {
				visit(r)
			}

			if r.Offset >= end.Offset-1 { // on transactional topics, the last record is a marker
				delete(unread[r.Topic], r.Partition)
				if len(unread[r.Topic]) == 0 {
					delete(unread, r.Topic)
				}
			}
		})
	}

	return partitions, nil
}

// record converts a Kafka record.
func record(aggregate string, r *kgo.Record) Record {
	out := Record{
		Aggregate: aggregate, Partition: r.Partition, Offset: r.Offset, Key: string(r.Key), Value: r.Value,
		Headers: make(map[string]string, len(r.Headers)), Transactional: r.Attrs.IsTransactional(),
		Timestamp: r.Timestamp,
	}
	for _, h := range r.Headers {
		out.Headers[h.Key] = string(h.Value)
	}

	return out
}
