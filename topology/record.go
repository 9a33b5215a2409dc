package topology

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// RecordKey is the key of the topology record, which contains an aggregate type's partition count and topic IDs as
// JSON. The record is in partition 0 of the type's snapshots topic, and readers of snapshots skip it. No stream has
// this key, because stream IDs cannot contain "!".
const RecordKey = "!topology"

// recordFormat is the version of the JSON. Readers reject other versions.
const recordFormat = 2

// recorded is the value of the topology record (see RecordKey).
type recorded struct {
	Format     int    `json:"format"`
	Aggregate  string `json:"aggregate"`
	Partitions int32  `json:"partitions"`
	// Topics maps topic names to their IDs, in the format of Kafka's own tools.
	Topics map[string]string `json:"topics"`
	Layout
}

// newRecord returns the record for the current topics.
func (o *observed) newRecord(aggregate string, topics Topics) *recorded {
	record := &recorded{
		Format:     recordFormat,
		Aggregate:  aggregate,
		Partitions: o.topics[topics.Events].partitions,
		Topics:     map[string]string{},
		Layout:     o.layouts[aggregate],
	}
	if old := o.recorded[aggregate]; old != nil {
		members := slices.Concat(old.Members, record.Members)
		record.Members = slices.Compact(slices.Sorted(slices.Values(members)))
	}

	for _, name := range topics.All() {
		record.Topics[name] = partitionlog.FormatTopicID(o.topics[name].id)
	}

	return record
}

// unrecordedProblem describes what was never recorded about a log. It returns "" if its record is complete.
func (o *observed) unrecordedProblem(aggregate string) string {
	switch r := o.recorded[aggregate]; {
	case r == nil:
		return fmt.Sprintf("the partition count of %s has never been recorded; run `cqrsflow topology apply`",
			aggregate)
	case !r.includes(o.layouts[aggregate]):
		return fmt.Sprintf(
			"the boundary %s has aggregate types that have never been recorded; run `cqrsflow topology apply`",
			aggregate)
	}

	return ""
}

// matchesRecord reports whether the current topics are the recorded ones.
func (o *observed) matchesRecord(r *recorded) bool {
	for name, id := range r.Topics {
		found, ok := o.topics[name]
		if !ok || found.partitions != r.Partitions || partitionlog.FormatTopicID(found.id) != id {
			return false
		}
	}

	return true
}

// parseRecorded decodes and validates the value of a topology record. It returns nil if the record was deleted.
func parseRecorded(value []byte) (*recorded, error) {
	if value == nil {
		return nil, nil // a tombstone, written by hand
	}

	var record recorded
	if err := json.Unmarshal(value, &record); err != nil {
		return nil, fmt.Errorf("%w: it is not JSON: %w", event.ErrCorrupt, err)
	}

	switch {
	case record.Format != recordFormat:
		return nil, fmt.Errorf("%w: it has format %d, but this program reads only format %d",
			event.ErrConfig, record.Format, recordFormat)
	case record.Partitions < 1 || len(record.Topics) == 0:
		return nil, fmt.Errorf("%w: it lacks partitions or topics", event.ErrCorrupt)
	}

	return &record, nil
}

// stallTimeout limits the wait for Kafka when a read, a write or the creation of topics makes no progress.
const stallTimeout = 30 * time.Second

// readRecords finds the topology record of each aggregate type. The record is usually at the start of its partition,
// and the partition can be long. The scan therefore stops at the first record that contains all current topics with
// their current IDs. Topic IDs are never reused, so no later record can contradict that record. If there is no such
// record, the partition is read to its end, and the last record counts.
func (t *Topology) readRecords(ctx context.Context, seen *observed) error {
	scans := map[string]*recordScan{}
	for _, aggregate := range t.aggregates {
		name := TopicsOf(t.cfg.Prefix, aggregate).Snapshots
		if _, ok := seen.topics[name]; ok {
			scans[name] = &recordScan{aggregate: aggregate}
		}
	}

	if err := t.readScans(ctx, seen, scans); err != nil {
		return err
	}

	return t.readOtherLogs(ctx, seen)
}

// readScans runs the scans, which are given by topic name, and stores the topology records that they find in seen.
func (t *Topology) readScans(ctx context.Context, seen *observed, scans map[string]*recordScan) error {
	if err := t.loadBounds(ctx, scans); err != nil {
		return err
	}

	startOffsets := map[string]map[int32]kgo.Offset{}
	for name, scan := range scans {
		if scan.next < scan.end {
			startOffsets[name] = map[int32]kgo.Offset{0: kgo.NewOffset().At(scan.next)}
		}
	}

	if len(startOffsets) > 0 {
		if err := t.scanPartitions(ctx, seen, startOffsets, scans); err != nil {
			return err
		}
	}

	for name, scan := range scans {
		record, err := parseRecorded(scan.value)
		if err != nil && !scan.membersOnly {
			return fmt.Errorf("the record %s in %s: %w", RecordKey, name, err)
		}

		seen.recorded[scan.aggregate] = record
	}

	return nil
}

// recordScan is the state of the search for a topology record in partition 0 of a snapshots topic.
type recordScan struct {
	aggregate string
	// next is the next offset to read, and end is the offset at which the scan stops.
	next, end int64
	// value is the last topology record that was found.
	value []byte
	// membersOnly is set if the scan only has to find the aggregate types of a log. The application may not have that
	// log.
	membersOnly bool
}

// isFinalRecord reports whether a scan can stop at a record, because no later record can change the result. A scan for
// members must continue in a boundary, because a later record may add members.
func (o *observed) isFinalRecord(scan *recordScan, record *recorded) bool {
	if scan.membersOnly {
		return !record.isBoundary()
	}

	return o.matchesRecord(record) && record.includes(o.layouts[scan.aggregate])
}

// scanPartitions reads partition 0 of the topics. It reads uncommitted records, because an open transaction must not
// delay the start of a role. It ignores transactional records, because they may be aborted.
func (t *Topology) scanPartitions(
	ctx context.Context,
	seen *observed,
	startOffsets map[string]map[int32]kgo.Offset,
	scans map[string]*recordScan,
) error {
	client, err := kafkaclient.NewReader(t.client.Opts(),
		kgo.ConsumePartitions(startOffsets),
		kgo.FetchIsolationLevel(kgo.ReadUncommitted()),
		kgo.KeepControlRecords(), // the last record of a partition is often a transaction's marker
		kgo.FetchMinBytes(1),
	)
	if err != nil {
		return err
	}
	defer client.Close()
	unfinished := len(startOffsets)
	for unfinished > 0 {
		pollCtx, cancel := context.WithTimeout(ctx, stallTimeout)
		fetches := client.PollFetches(pollCtx)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}

		var fetchErr error
		fetches.EachError(func(topic string, _ int32, err error) {
			fetchErr = fmt.Errorf("topic %s: %w", topic, err)
		})
		if fetchErr != nil {
			return fetchErr
		}

		fetches.EachRecord(func(rec *kgo.Record) {
			scan := scans[rec.Topic]
			if scan.next >= scan.end {
				return // done with this partition, or past the end that it had at the start
			}

			scan.next = rec.Offset + 1
			if string(rec.Key) == RecordKey && !rec.Attrs.IsTransactional() && !rec.Attrs.IsControl() {
				scan.value = rec.Value
				found, err := parseRecorded(rec.Value)
				if err == nil && found != nil && seen.isFinalRecord(scan, found) {
					scan.next = scan.end
				}
			}

			if scan.next >= scan.end {
				unfinished--
				client.PauseFetchPartitions(map[string][]int32{rec.Topic: {0}})
			}
		})
	}

	return nil
}

// loadBounds sets where partition 0 of each topic starts and ends.
func (t *Topology) loadBounds(ctx context.Context, scans map[string]*recordScan) error {
	partitions := map[string][]int32{}
	for name := range scans {
		partitions[name] = []int32{0}
	}

	starts, err := t.listOffsets(ctx, partitions, earliestTimestamp)
	if err != nil {
		return err
	}

	ends, err := t.listOffsets(ctx, partitions, latestTimestamp)
	if err != nil {
		return err
	}

	for name, scan := range scans {
		scan.next = starts[name][0]
		scan.end = ends[name][0]
	}

	return nil
}

// writeRecord durably writes record to partition 0 of the snapshots topic.
func (t *Topology) writeRecord(ctx context.Context, topic string, record *recorded) error {
	value, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("encode: %w", err)
	}

	return t.produce(ctx, "write the record "+RecordKey, jsonRecord(topic, RecordKey, value))
}

// produce durably writes records to partition 0 of their topics. operation describes the write in errors.
func (t *Topology) produce(ctx context.Context, operation string, records ...*kgo.Record) error {
	options := []kgo.Opt{kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(stallTimeout)}
	client, err := kafkaclient.New(slices.Concat(t.client.Opts(), options)...)
	if err != nil {
		return errors.Join(event.ErrConfig, err)
	}
	defer client.Close()

	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return t.wrapError(operation, err)
	}

	return nil
}
