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

// restoreKey is the key of the record in the recoveries topic that has the progress of `cqrsflow restore`.
const restoreKey = "!restore"

// RestoreRecord returns the record with the progress of a restore: a JSON object, whose member "done" lets roles start.
func RestoreRecord(prefix string, progress []byte) *kgo.Record {
	return jsonRecord(RecoveriesTopic(prefix), restoreKey, progress)
}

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
	if err := t.reach(ctx); err != nil {
		return nil, err
	}

	topic := RecoveriesTopic(t.cfg.Prefix)
	there, err := Exists(ctx, t.client, topic)
	if there {
		var ends map[string]int64
		if ends, err = partitionlog.Ends(ctx, kadm.NewClient(t.client), 0, topic); err == nil {
			err = partitionlog.Read(ctx, t.client.Opts(), partitionlog.Span{Topic: topic, To: ends[topic]}, nil,
				func(r *kgo.Record) error {
					if string(r.Key) == restoreKey {
						progress = bytes.Clone(r.Value)
					}

					return nil
				})
		}
	}

	if err != nil {
		return nil, t.wrap("read "+topic, err)
	}

	return progress, nil
}

// restored returns an error if a restore has begun and not ended.
func (t *Topology) restored(ctx context.Context) error {
	text, err := t.RestoreProgress(ctx)
	var progress struct{ Done bool }
	if text == nil || json.Unmarshal(text, &progress) == nil && progress.Done {
		return err
	}

	return fmt.Errorf(
		"%w: a restore into the prefix %s is running, or was interrupted: wait for it, or repeat its command",
		event.ErrConfig, t.cfg.Prefix)
}

// CheckEmpty returns an error that wraps event.ErrConfig unless a restore can begin: no role runs, and the topics are
// either missing or as configured and unused.
func (t *Topology) CheckEmpty(ctx context.Context) error {
	seen, err := t.observe(ctx, false)
	if err != nil {
		return err
	}

	for _, a := range t.aggregates {
		topics := TopicsOf(t.cfg.Prefix, a)
		for _, name := range []string{topics.Events, topics.Commands} {
			found, there := seen.topics[name]
			if !there {
				continue
			}

			if used, err := t.used(ctx, name); err != nil {
				return t.wrap("list the offsets of "+name, err)
			} else if used {
				return fmt.Errorf("%w: %s has records, and a restore needs a system without any: choose another "+
					"prefix, or an empty Kafka; for dev, add --reset", event.ErrConfig, name)
			}

			if found.partitions != t.cfg.Partitions {
				return fmt.Errorf(
					"%w: %s exists with %d partitions, but %d are configured: set --partitions, or delete the topics",
					event.ErrConfig, name, found.partitions, t.cfg.Partitions)
			}
		}
	}

	if err := seen.checkLayouts(t.aggregates); err != nil {
		return err
	}

	return t.CheckIdle(ctx)
}

// BeginRestore records the first progress. It also begins a new generation, so that processors set aside the stores
// that they have from the former log.
func (t *Topology) BeginRestore(ctx context.Context, progress []byte) error {
	all := Recoveries{}
	generation := time.Now().UnixMilli()
	for _, a := range t.aggregates {
		for n := range t.cfg.Partitions {
			all[recoveryKey(a, n)] = &Recovery{Format: recoveryFormat, Generation: generation}
		}
	}

	return t.writeRecoveries(ctx, int(t.cfg.Replication), all, RestoreRecord(t.cfg.Prefix, progress))
}
