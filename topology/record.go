package topology

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// RecordKey is the key of the record with an aggregate type's partition count and topic IDs, as JSON, in partition 0 of
// its snapshots topic. It cannot be the key of a stream, because stream IDs have no "!". Readers of snapshots skip it.
const RecordKey = "!topology"

// recordFormat is the version of the JSON. Readers refuse later ones.
const recordFormat = 1

// recorded is the value under RecordKey.
type recorded struct {
	Format     int    `json:"format"`
	Aggregate  string `json:"aggregate"`
	Partitions int32  `json:"partitions"`
	// Topics maps topic names to their IDs, in the format of Kafka's own tools.
	Topics map[string]string `json:"topics"`
	Layout
}

// record returns the record for the current topics.
func (o *observed) record(aggregate string, topics Topics) *recorded {
	r := &recorded{
		Format:     recordFormat,
		Aggregate:  aggregate,
		Partitions: o.topics[topics.Events].partitions,
		Topics:     map[string]string{},
		Layout:     o.layouts[aggregate],
	}
	if old := o.recorded[aggregate]; old != nil {
		r.Members = slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.Members, r.Members))))
	}

	for _, name := range topics.All() {
		r.Topics[name] = idText(o.topics[name].id)
	}

	return r
}

// covers reports whether all of the topics were recorded. Earlier versions of cqrsflow had fewer.
func (r *recorded) covers(topics Topics) bool {
	for _, name := range topics.All() {
		if _, ok := r.Topics[name]; !ok {
			return false
		}
	}

	return true
}

// unrecorded describes which of the topics were never recorded; empty if all were.
func (o *observed) unrecorded(aggregate string, topics Topics) string {
	switch r := o.recorded[aggregate]; {
	case r == nil:
		return fmt.Sprintf("the partition count of %s has never been recorded; run `cqrsflow topology apply`",
			aggregate)
	case !r.covers(topics):
		return fmt.Sprintf(
			"topics of %s that are new in this version have never been recorded; run `cqrsflow topology apply`",
			aggregate)
	case !r.includes(o.layouts[aggregate]):
		return fmt.Sprintf(
			"the boundary %s has aggregate types that have never been recorded; run `cqrsflow topology apply`",
			aggregate)
	}

	return ""
}

// agrees reports whether the current topics are the recorded ones.
func (o *observed) agrees(r *recorded) bool {
	for name, id := range r.Topics {
		if found, ok := o.topics[name]; !ok || found.partitions != r.Partitions || idText(found.id) != id {
			return false
		}
	}

	return true
}

func parseRecorded(value []byte) (*recorded, error) {
	if value == nil {
		return nil, nil // a tombstone, written by hand
	}

	var r recorded
	if err := json.Unmarshal(value, &r); err != nil {
		return nil, fmt.Errorf("%w: it is not JSON: %w", event.ErrCorrupt, err)
	}

	switch {
	case r.Format > recordFormat:
		return nil, fmt.Errorf("%w: it has format %d, which a later cqrsflow wrote; this one reads up to %d",
			event.ErrConfig, r.Format, recordFormat)
	case r.Format < 1 || r.Partitions < 1 || len(r.Topics) == 0:
		return nil, fmt.Errorf("%w: it lacks a format, partitions or topics", event.ErrCorrupt)
	}

	return &r, nil
}

// stallTimeout ends a scan that receives nothing more.
const stallTimeout = 30 * time.Second

// read finds the record of each aggregate type. It is usually the first one of its partition, which can be long. So
// read stops at the first record that names all of the current topics with their current IDs. Because topic IDs are
// never reused, no later record can contradict it. Only if there is no such record is the partition read to its end;
// then the last one counts.
func (t *Topology) read(ctx context.Context, o *observed) error {
	scans := map[string]*scan{}
	for _, a := range t.aggregates {
		name := TopicsOf(t.cfg.Prefix, a).Snapshots
		if _, ok := o.topics[name]; ok {
			scans[name] = &scan{aggregate: a}
		}
	}

	if err := t.readScans(ctx, o, scans); err != nil {
		return err
	}

	return t.readOthers(ctx, o)
}

func (t *Topology) readScans(ctx context.Context, o *observed, scans map[string]*scan) error {
	if err := t.bounds(ctx, scans); err != nil {
		return err
	}

	from := map[string]map[int32]kgo.Offset{}
	for name, s := range scans {
		if s.next < s.end {
			from[name] = map[int32]kgo.Offset{0: kgo.NewOffset().At(s.next)}
		}
	}

	if len(from) > 0 {
		if err := t.scan(ctx, o, from, scans); err != nil {
			return err
		}
	}

	for name, s := range scans {
		r, err := parseRecorded(s.value)
		if err != nil && !s.other {
			return fmt.Errorf("the record %s in %s: %w", RecordKey, name, err)
		}

		o.recorded[s.aggregate] = r
	}

	return nil
}

type scan struct {
	aggregate string
	next, end int64
	value     []byte
	// other marks a scan for the aggregate types of a log, which the program may not have.
	other bool
}

// final reports whether no later record can change what follows from one. Only a boundary can gain members.
func (o *observed) final(s *scan, r *recorded, topics Topics) bool {
	if s.other {
		return r.Members == nil
	}

	return r.covers(topics) && o.agrees(r) && r.includes(o.layouts[s.aggregate])
}

// scan reads partition 0 of the topics. It reads uncommitted records, because an open transaction must not delay a
// start, and ignores all transactional ones, because they may be aborted.
func (t *Topology) scan(
	ctx context.Context,
	o *observed,
	from map[string]map[int32]kgo.Offset,
	scans map[string]*scan,
) error {
	client, err := kafkaclient.NewReader(t.client.Opts(),
		kgo.ConsumePartitions(from),
		kgo.FetchIsolationLevel(kgo.ReadUncommitted()),
		kgo.KeepControlRecords(), // the last record of a partition is often a transaction's marker
		kgo.FetchMinBytes(1),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	open := len(from)
	for open > 0 {
		short, cancel := context.WithTimeout(ctx, stallTimeout)
		fetches := client.PollFetches(short)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}

		var failed error
		fetches.EachError(func(topic string, _ int32, err error) {
			failed = fmt.Errorf("topic %s: %w", topic, err)
		})
		if failed != nil {
			return failed
		}

		fetches.EachRecord(func(r *kgo.Record) {
			s := scans[r.Topic]
			if s.next >= s.end {
				return // done with this partition, or past the end that it had at the start
			}

			s.next = r.Offset + 1
			if string(r.Key) == RecordKey && !r.Attrs.IsTransactional() && !r.Attrs.IsControl() {
				s.value = r.Value
				if found, err := parseRecorded(r.Value); err == nil && found != nil &&
					o.final(s, found, TopicsOf(t.cfg.Prefix, s.aggregate)) {
					s.next = s.end
				}
			}

			if s.next >= s.end {
				open--
				client.PauseFetchPartitions(map[string][]int32{r.Topic: {0}})
			}
		})
	}

	return nil
}

// bounds sets where partition 0 of each topic starts and ends.
func (t *Topology) bounds(ctx context.Context, scans map[string]*scan) error {
	const latest, earliest = -1, -2
	for _, at := range []int64{earliest, latest} {
		req := kmsg.NewPtrListOffsetsRequest()
		for name := range scans {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Timestamp = at
			topic := kmsg.NewListOffsetsRequestTopic()
			topic.Topic = name
			topic.Partitions = append(topic.Partitions, p)
			req.Topics = append(req.Topics, topic)
		}

		if len(req.Topics) == 0 {
			return nil
		}

		resp, err := req.RequestWith(ctx, t.client)
		if err != nil {
			return err
		}

		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("topic %s: %w", topic.Topic, err)
				}

				if at == latest {
					scans[topic.Topic].end = p.Offset
				} else {
					scans[topic.Topic].next = p.Offset
				}
			}
		}
	}

	return nil
}

// write durably writes r to partition 0 of the snapshots topic.
func (t *Topology) write(ctx context.Context, topic string, r *recorded) error {
	value, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}

	client, err := t.second(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(stallTimeout))
	if err != nil {
		return err
	}
	defer client.Close()
	rec := &kgo.Record{
		Topic: topic, Partition: 0, Key: []byte(RecordKey), Value: value,
		Headers: []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/json")}},
	}
	if err := client.ProduceSync(ctx, rec).FirstErr(); err != nil {
		return t.wrap("write the record "+RecordKey, err)
	}

	return nil
}

// second returns another client with the options of the caller's.
func (t *Topology) second(opts ...kgo.Opt) (*kgo.Client, error) {
	client, err := kafkaclient.New(append(append([]kgo.Opt{}, t.client.Opts()...), opts...)...)
	if err != nil {
		return nil, errors.Join(event.ErrConfig, err)
	}

	return client, nil
}
