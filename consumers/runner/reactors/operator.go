package reactors

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// DeadLetter is an event that the reactor has parked, or one of its commands that the processor has.
type DeadLetter struct {
	Aggregate string
	Partition int32
	// Source is runner.Events, or Commands. The aggregate, stream and offset of a command are its own, not its event's.
	Source runner.Source
	// DeadLetter has Retry or Dropped set if an operator has marked the event, and the partition's owner has not
	// processed the mark yet.
	runner.DeadLetter
}

// Name returns the reactor's name.
func (r *Reactor) Name() string { return r.cfg.Name }

// DeadLetters returns the reactor's parked events on all partitions, ordered by aggregate type, partition and offset.
// That includes events that wait behind a failed one. The reactor need not be running. Errors wrap event.ErrUnavailable
// or event.ErrCorrupt.
func (r *Reactor) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	var out []DeadLetter
	err := r.readDeadLetters(ctx, (*kadm.Client).ListCommittedOffsets,
		func(aggregate string, place topicPartition, p *deadLetterIndex) {
			for _, ptr := range p.list() {
				out = append(out, DeadLetter{aggregate, place.partition, runner.Events, ptr.DeadLetter})
			}
		})
	if err == nil {
		err = r.withCommands(ctx, "", "", func(_ *kgo.Client, all []record.DeadLetter) error {
			for _, c := range all {
				out = append(out, DeadLetter{
					c.Aggregate,
					c.Partition,
					Commands,
					runner.DeadLetter{
						Stream: c.Stream, Offset: c.Offset, Attempts: c.Cause.Failures,
						Reason: c.Command + ": " + c.Reason, DeadLetteredAt: c.DeadLetteredAt,
					},
				})
			}

			return nil
		})
	}

	slices.SortFunc(out, func(a, b DeadLetter) int {
		return cmp.Or(cmp.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Offset, b.Offset))
	})
	return out, err
}

// Retry marks the parked events of a stream, or of all streams if aggregate and stream are empty. The owner of their
// partition then retries them in order. It returns the number of events to be retried, without dropped ones.
// It also sends the parked commands to the stream again, and counts them.
func (r *Reactor) Retry(ctx context.Context, aggregate string, stream event.StreamKey) (int, error) {
	n, err := r.writeMarks(ctx, retry, aggregate, stream)
	if err != nil {
		return n, err
	}

	err = r.withCommands(ctx, aggregate, stream, func(cl *kgo.Client, all []record.DeadLetter) error {
		n += len(all)
		return r.resend(ctx, cl, all)
	})
	return n, err
}

// Drop skips the first parked event of a stream for good, and marks the events behind it to be retried. It returns
// the number of dropped events: 1, or 0 if the stream is not parked. If several operators drop the same event, only
// that one is dropped. If the stream has no parked event, Drop drops the first parked command to it.
func (r *Reactor) Drop(ctx context.Context, aggregate string, stream event.StreamKey) (int, error) {
	if aggregate == "" || stream == "" {
		return 0, fmt.Errorf("%w: dropping a parked event needs an aggregate type and a stream", event.ErrInvalid)
	}

	n, err := r.writeMarks(ctx, drop, aggregate, stream)
	if err != nil || n > 0 {
		return n, err
	}

	err = r.withCommands(ctx, aggregate, stream, func(cl *kgo.Client, all []record.DeadLetter) error {
		if len(all) == 0 {
			return nil
		}

		n = 1
		return r.write(ctx, cl, all[0].Tombstone(topology.TopicsOf(r.cfg.Prefix, aggregate).DeadLetters))
	})
	return n, err
}

// writeMarks writes marks, outside any transaction. Only the partition's owner changes pointers.
func (r *Reactor) writeMarks(ctx context.Context, a action, aggregate string, stream event.StreamKey) (int, error) {
	var recs []*kgo.Record
	var failed error
	n := 0
	err := r.readDeadLetters(ctx, (*kadm.Client).ListCommittedOffsets,
		func(of string, at topicPartition, p *deadLetterIndex) {
			if aggregate != "" && of != aggregate {
				return
			}

			for s, l := range p.queues {
				if stream != "" && s != stream {
					continue
				}

				// the first event stays dropped, and those behind it are retried anyway
				if a == retry && p.requestedAction(s) == drop {
					n += len(*l) - 1
					continue
				}

				first := (*l)[0]
				rec, err := at.mark(r.cfg.Name, s, mark{a, first.Offset, first.Attempts})
				if err != nil {
					failed = err
					continue
				}

				recs = append(recs, rec)
				n += len(*l)
				if a == drop {
					n -= len(*l) - 1
				}
			}
		})
	if err = cmp.Or(err, failed); err != nil {
		return 0, err
	}
	if len(recs) == 0 {
		return n, nil
	}

	cl, err := r.newWriter()
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	if err := r.write(ctx, cl, recs...); err != nil {
		return 0, err
	}

	return n, nil
}

// newWriter returns a client that writes outside transactions.
func (r *Reactor) newWriter() (*kgo.Client, error) {
	cl, err := kafkaclient.New(append(slices.Clip(r.cfg.Client), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return nil, fmt.Errorf("%w: reactor %s: Kafka client: %w", event.ErrConfig, r.cfg.Name, err)
	}

	return cl, nil
}

func (r *Reactor) write(ctx context.Context, cl *kgo.Client, recs ...*kgo.Record) error {
	if err := cl.ProduceSync(ctx, recs...).FirstErr(); err != nil {
		return fmt.Errorf("%w: reactor %s: retry or drop what is parked: %w", event.ErrUnavailable, r.cfg.Name, err)
	}

	return nil
}

// lister lists the offsets up to which topics are read. With ListEndOffsets, reading waits for open transactions.
type lister func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error)

// readDeadLetters reads the committed records of the parked topics, and calls f with the parked events of each
// partition.
func (r *Reactor) readDeadLetters(
	ctx context.Context,
	upTo lister,
	f func(aggregate string, at topicPartition, p *deadLetterIndex),
) error {
	fail := func(err error) error {
		return fmt.Errorf("%w: reactor %s: parked events: %w", event.ErrUnavailable, r.cfg.Name, err)
	}
	cl, err := kafkaclient.New(r.cfg.Client...)
	if err != nil {
		return fmt.Errorf("%w: reactor %s: Kafka client: %w", event.ErrConfig, r.cfg.Name, err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	for _, aggregate := range r.topics {
		topic := topology.TopicsOf(r.cfg.Prefix, aggregate).DeadLetters
		ends, err := upTo(adm, ctx, topic)
		if err == nil {
			err = ends.Error()
		}
		if err != nil {
			return fail(err)
		}

		reading, ctx := errgroup.WithContext(ctx)
		var found []struct {
			at topicPartition
			p  *deadLetterIndex
		}
		ends.Each(func(end kadm.ListedOffset) {
			at := topicPartition{topic, end.Partition}
			p := newDeadLetterIndex(r.cfg.Name)
			found = append(found, struct {
				at topicPartition
				p  *deadLetterIndex
			}{at, p})
			span := partitionlog.Span{Topic: topic, Partition: end.Partition, To: end.Offset}
			reading.Go(func() error { return partitionlog.Read(ctx, r.cfg.Client, span, nil, p.apply) })
		})
		if err := reading.Wait(); err != nil {
			return fmt.Errorf("reactor %s: parked events: %w", r.cfg.Name, err)
		}

		for _, of := range found {
			f(aggregate, of.at, of.p)
		}
	}

	return nil
}
