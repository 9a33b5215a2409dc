package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// finish follows the last event. Each of its steps can be repeated.
func (w *writer) finish(ctx context.Context) error {
	if err := w.skipCommands(ctx); err != nil {
		return err
	}

	ends, err := w.compare(ctx)
	if err != nil {
		return err
	}

	for _, d := range w.reactors {
		next := kadm.Offsets{}
		for log := range d.wants {
			next[w.topics(log).Events] = ends.Offsets()[w.topics(log).Events]
		}

		if err := w.commitOffsets(ctx, runner.GroupID(w.prefix, d.name, 1), next); err != nil {
			return err
		}
	}

	for _, s := range w.Program.Subscribers {
		if err := w.resume(ctx, s, ends); err != nil {
			return fmt.Errorf("resume the subscriber %s: %w", s.Name, err)
		}
	}

	w.state.Done = true
	return w.commit(ctx)
}

func (w *writer) commitOffsets(ctx context.Context, group string, next kadm.Offsets) error {
	for _, o := range next.Sorted() {
		o.LeaderEpoch = -1
		next[o.Topic][o.Partition] = o
	}

	if err := w.admin.CommitAllOffsets(ctx, group, next); err != nil {
		return fmt.Errorf("%w: set the offsets of the group %s: %w", event.ErrUnavailable, group, err)
	}

	return nil
}

// skipCommands moves each commands topic past the numbers that the restored commands have got, because read-your-writes
// needs positions that only grow. Kafka has no other way to do that than empty records, which take a few bytes each.
func (w *writer) skipCommands(ctx context.Context) error {
	ends, err := w.list(ctx, w.admin.ListEndOffsets)
	if err != nil {
		return err
	}

	client, err := kafkaclient.New(w.producing()...)
	if err != nil {
		return err
	}
	defer client.Close()
	for at, n := range w.numbers {
		topic := w.topics(at.Aggregate).Commands
		for missing := n - ends.of(topic, at.Partition); missing > 0; {
			empty := make([]*kgo.Record, min(missing, 50_000))
			for i := range empty {
				empty[i] = &kgo.Record{Topic: topic, Partition: at.Partition}
			}

			if err := client.ProduceSync(ctx, empty...).FirstErr(); err != nil {
				return fmt.Errorf("write to %s: %w", topic, err)
			}

			missing -= int64(len(empty))
		}
	}

	if ends, err = w.list(ctx, w.admin.ListEndOffsets); err != nil {
		return err
	}

	next := kadm.Offsets{}
	foreign := 0
	for _, log := range w.Program.Names() {
		topic := w.topics(log).Commands
		next[topic] = ends.Offsets()[topic]
		for n := int32(0); n < w.partitions && err == nil; n++ {
			err = partitionlog.Read(ctx, w.kafka, partitionlog.Span{
				Topic:     topic,
				Partition: n,
				To:        ends.of(topic, n),
			}, nil, func(r *kgo.Record) error {
				foreign += min(1, len(r.Headers))
				return nil
			})
		}
	}

	if err != nil {
		return err
	}

	if foreign > 0 {
		w.Logger.Warn(
			"commands that were published during the restore are never decided; their senders must repeat them",
			"commands", foreign)
	}

	// The last one stays, because the embedded Kafka forgets the offsets of an empty partition when it stops.
	var unneeded kadm.Offsets
	next.Each(func(o kadm.Offset) { unneeded.AddOffset(o.Topic, o.Partition, max(0, o.At-1), -1) })
	_, _ = w.admin.DeleteRecords(ctx, unneeded) // without the right to, they expire
	return w.commitOffsets(ctx, w.processors(), next)
}

// compare reads all events back, and returns the ends up to which it has.
func (w *writer) compare(ctx context.Context) (offsets, error) {
	ends, err := w.list(ctx, w.admin.ListEndOffsets)
	if err != nil {
		return ends, err
	}

	var done atomic.Int64
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(atOnce)
	for _, log := range w.Program.Names() {
		for n := range w.partitions {
			all.Go(func() error {
				var got tally
				var names record.Names
				var e event.Envelope
				var buf []byte
				span := partitionlog.Span{
					Topic:     w.topics(log).Events,
					Partition: n,
					To:        ends.of(w.topics(log).Events, n),
				}
				err := partitionlog.Read(ctx, w.kafka, span, nil, func(r *kgo.Record) error {
					err := record.ParseEvent(r, log, &names, &e)
					for _, b := range w.backlogs {
						b.locate(&e)
					}

					buf = got.add(&e, buf)
					return err
				})
				if want := w.want[event.Position{Aggregate: log, Partition: n}]; err == nil && got != want {
					err = fmt.Errorf("%w: %s/%d has %d events, the backup %d, and they differ: something else has "+
						"written to it; delete the topics %s.*",
						event.ErrCorrupt, span.Topic, n, got.events, want.events, w.prefix)
				}

				w.Progress("comparing", done.Add(got.events), w.Events)
				return err
			})
		}
	}

	return ends, all.Wait()
}

// resume gives a subscriber its checkpoints and its dead letters, or removes old ones if it had never run.
func (w *writer) resume(ctx context.Context, s program.Subscriber, ends offsets) error {
	model := s.Projection.Model
	if err := pgstore.Migrate(ctx, app.StoreConfig(w.Settings, w.Logger), model); err != nil {
		return err
	}

	ids, err := w.topology.RecordedTopicIDs(ctx)
	if err != nil {
		return err
	}

	return w.withStore(ctx, func(store *pgstore.Store) error {
		i := slices.IndexFunc(w.backlogs, func(b *backlog) bool { return b.name == s.Name })
		if err := store.Reset(ctx, model, 1); err != nil || i < 0 {
			return err
		}

		sink, err := store.Sink(model, 1)
		if err != nil {
			return err
		}

		next := kadm.Offsets{}
		for log := range s.Projection.Wants {
			for n := range w.partitions {
				topic := w.topics(log).Events
				b := &runner.Batch{
					Partition: runner.Partition{
						Aggregate: log,
						Source:    runner.Events,
						Topic:     topic,
						Number:    n,
						TopicID:   ids[topic],
					},
					To: runner.Checkpoint{TopicID: ids[topic], Next: ends.of(topic, n), CommandOffset: -1},
				}
				w.backlogs[i].fillBatch(b)
				session, err := sink.Open(ctx, b.Partition)
				if err != nil {
					return err
				}

				if err := errors.Join(session.Apply(ctx, b), session.Close()); err != nil {
					return err
				}

				next.AddOffset(topic, n, b.To.Next, -1)
			}
		}

		return w.commitOffsets(ctx, runner.GroupID(w.prefix, s.Name, 1), next) // for a backup before it has run
	})
}
