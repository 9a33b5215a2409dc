package topology

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// restoreKey is the key of the record in the recoveries topic that contains the progress of `cqrsflow restore`.
const restoreKey = "!restore"

// RestoreRecord returns the record that stores the progress of a restore. progress is a JSON object. Roles do not start
// until the object's "done" field is true.
func RestoreRecord(prefix string, progress []byte) *kgo.Record {
	return jsonRecord(RecoveriesTopic(prefix), restoreKey, progress)
}

// jsonRecord returns a Kafka record whose value is JSON.
func jsonRecord(topic, key string, value []byte) *kgo.Record {
	return &kgo.Record{
		Topic:   topic,
		Key:     []byte(key),
		Value:   value,
		Headers: []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/json")}},
	}
}

// RestoreProgress returns the last progress of a restore; nil if none has begun. Errors wrap event.ErrUnavailable.
func (t *Topology) RestoreProgress(ctx context.Context) (progress []byte, err error) {
	if err := t.ping(ctx); err != nil {
		return nil, err
	}

	topic := RecoveriesTopic(t.cfg.Prefix)
	exists, err := Exists(ctx, t.client, topic)
	if err != nil {
		return nil, t.wrapError("read "+topic, err)
	}
	if !exists {
		return nil, nil
	}

	ends, err := partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, topic)
	if err != nil {
		return nil, t.wrapError("read "+topic, err)
	}

	span := partitionlog.Span{Topic: topic, To: ends[topic]}
	err = partitionlog.Read(ctx, t.client, span, nil, func(r *kgo.Record) error {
		if string(r.Key) == restoreKey {
			progress = bytes.Clone(r.Value)
		}

		return nil
	})
	if err != nil {
		return nil, t.wrapError("read "+topic, err)
	}

	return progress, nil
}

// checkRestoreComplete returns an error if a restore has begun and not ended.
func (t *Topology) checkRestoreComplete(ctx context.Context) error {
	text, err := t.RestoreProgress(ctx)
	if err != nil {
		return err
	}
	if text == nil {
		return nil
	}

	var progress struct{ Done bool }
	if err := json.Unmarshal(text, &progress); err == nil && progress.Done {
		return nil
	}

	return fmt.Errorf(
		"%w: a restore into the prefix %s is running, or was interrupted: wait for it, or repeat its command",
		event.ErrConfig, t.cfg.Prefix)
}

// CheckEmpty verifies that a restore can begin: no role is running, and the topics either do not exist or are unused
// and match the configuration. Otherwise it returns an error that wraps event.ErrConfig.
func (t *Topology) CheckEmpty(ctx context.Context) error {
	seen, err := t.observe(ctx, skipSettings)
	if err != nil {
		return err
	}

	for _, aggregate := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, aggregate)
		for _, name := range []string{topics.Events, topics.Commands} {
			found, exists := seen.topics[name]
			if !exists {
				continue
			}

			written, err := t.wasWritten(ctx, name)
			if err != nil {
				return t.wrapError("list the offsets of "+name, err)
			}

			if written {
				return fmt.Errorf("%w: %s has records, and a restore needs a system without any: choose another "+
					"prefix, or an empty Kafka; for dev, add --reset", event.ErrConfig, name)
			}

			if configured := t.cfg.PartitionsOf(aggregate); found.partitions != configured {
				return fmt.Errorf("%w: %s exists with %d partitions, but %d are configured: set --partitions or "+
					"--log-partitions, or delete the topics", event.ErrConfig, name, found.partitions, configured)
			}
		}
	}

	if err := seen.checkLayouts(t.aggregates); err != nil {
		return err
	}

	return t.CheckIdle(ctx)
}

// BeginRestore records the initial progress of a restore. It also begins a new generation, so that processors stop
// using the local stores that they built from the former log.
func (t *Topology) BeginRestore(ctx context.Context, progress []byte) error {
	all := Recoveries{}
	generation := time.Now().UnixMilli()
	for _, aggregate := range t.aggregates {
		for partition := range t.cfg.PartitionsOf(aggregate) {
			all[recoveryKey(aggregate, partition)] = &Recovery{
				Format: recoveryFormat, Generation: generation, Restored: generation,
			}
		}
	}

	return t.writeRecoveries(ctx, int(t.cfg.Replication), all, RestoreRecord(t.cfg.Prefix, progress))
}

// RecordRestoredEnds records where the restored events and outcomes end (see Recovery.Begin), because only some
// restored commands get an outcome. Call it after the last event has been written.
func (t *Topology) RecordRestoredEnds(ctx context.Context, ends kadm.ListedOffsets) error {
	all, err := ReadRecoveries(ctx, t.client, t.cfg.Prefix)
	if err != nil {
		return err
	}

	for _, aggregate := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, aggregate)
		for partition, events := range ends[topics.Events] {
			if recovery := all.Of(aggregate, partition); recovery != nil {
				recovery.Begin = Beginning{Events: events.Offset, Outcomes: ends[topics.Outcomes][partition].Offset}
			}
		}
	}

	return t.writeRecoveries(ctx, int(t.cfg.Replication), all)
}
