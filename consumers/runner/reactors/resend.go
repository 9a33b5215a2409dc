package reactors

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Commands is the Source of a dead-lettered command.
const Commands runner.Source = "commands"

// maxAutomaticResends is how often a dead-lettered command is sent again without an operator: by default, for about an
// hour and a half.
const maxAutomaticResends = 10

// deadLetteredCommands contains the reactor's dead-lettered commands. It is built from the dead-letter topics of the
// reactor's targets. It is not safe for concurrent use.
type deadLetteredCommands struct {
	r        *Reactor
	commands map[commandKey]record.DeadLetter
	// next is how far each partition has been read, exclusive.
	next map[topicPartition]int64
}

type commandKey struct {
	topicPartition
	key string
}

func (r *Reactor) newDeadLetteredCommands() *deadLetteredCommands {
	return &deadLetteredCommands{r: r, commands: map[commandKey]record.DeadLetter{}, next: map[topicPartition]int64{}}
}

// read reads the records that have been committed since the last call. Usually there are none, and it takes one
// request.
func (d *deadLetteredCommands) read(ctx context.Context, cl *kgo.Client, upTo lister) error {
	targets := map[string]string{}
	for _, aggregate := range d.r.cfg.Targets {
		targets[topology.TopicsOf(d.r.cfg.Prefix, aggregate).DeadLetters] = aggregate
	}

	ends, err := upTo(kadm.NewClient(cl), ctx, slices.Collect(maps.Keys(targets))...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fmt.Errorf("%w: reactor %s: dead-lettered commands: %w", event.ErrUnavailable, d.r.cfg.Name, err)
	}

	ends.Each(func(end kadm.ListedOffset) {
		at := topicPartition{end.Topic, end.Partition}
		if err != nil || end.Offset == d.next[at] {
			return
		}

		span := partitionlog.Span{Topic: end.Topic, Partition: end.Partition, From: d.next[at], To: end.Offset}
		if span.From > span.To { // the topic was recreated
			span.From = 0
		}

		err = partitionlog.Read(ctx, d.r.cfg.Client, span, nil, func(rec *kgo.Record) (err error) {
			if !record.IsDeadLetter(rec, d.r.cfg.Name) {
				return nil
			}

			key := commandKey{at, string(rec.Key)}
			if rec.Value == nil {
				delete(d.commands, key)
				return nil
			}

			d.commands[key], err = record.ParseDeadLetter(rec, targets[end.Topic])
			return err
		})
		if err == nil {
			d.next[at] = end.Offset
		}
	})
	return err
}

// list returns the commands for which keep is true, in the order in which they were sent.
func (d *deadLetteredCommands) list(keep func(record.DeadLetter) bool) (out []record.DeadLetter) {
	for _, c := range d.commands {
		if keep(c) {
			out = append(out, c)
		}
	}

	slices.SortFunc(out, func(a, b record.DeadLetter) int {
		return cmp.Or(cmp.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Offset, b.Offset))
	})
	return out
}

// withCommands calls f with a writer and the dead-lettered commands to a stream. If aggregate and stream are empty, it
// passes all dead-lettered commands.
func (r *Reactor) withCommands(
	ctx context.Context,
	aggregate string,
	stream event.StreamKey,
	f func(*kgo.Client, []record.DeadLetter) error,
) error {
	cl, err := r.newWriter()
	if err != nil {
		return err
	}
	defer cl.Close()
	d := r.newDeadLetteredCommands()
	if err := d.read(ctx, cl, (*kadm.Client).ListCommittedOffsets); err != nil {
		return err
	}

	return f(cl, d.list(func(c record.DeadLetter) bool {
		return (aggregate == "" || c.Aggregate == aggregate) && (stream == "" || c.Stream == stream)
	}))
}

// retryCommands sends dead-lettered commands again when they are due, until ctx ends. A command is sent by the member
// that owns its event's partition. If two members send it, the processor recognizes the duplicate by its ID.
func (r *Reactor) retryCommands(ctx context.Context) {
	cl, err := r.newWriter()
	if err != nil { // Run fails for the same reason
		return
	}
	defer cl.Close()
	d := r.newDeadLetteredCommands()
	sent := map[record.DeadLetter]bool{} // a command stays dead-lettered until the processor has decided its retry
	for backoff.Sleep(ctx, r.cfg.ResendAfter) == nil {
		if err := d.read(ctx, cl, (*kadm.Client).ListCommittedOffsets); err != nil {
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "cannot look for dead-lettered commands", "error", err)
			continue
		}

		own := d.list(func(c record.DeadLetter) bool {
			from := c.Cause.Event
			topic := topology.TopicsOf(r.cfg.Prefix, from.Aggregate).Events
			return r.assignments.get(topicPartition{topic, from.Partition}) != nil
		})
		r.commandDeadLetters.Store(int64(len(own)))
		var due []record.DeadLetter
		stillSent := map[record.DeadLetter]bool{}
		for _, c := range own {
			stillSent[c] = sent[c]
			if !sent[c] && r.isResendDue(c) {
				due = append(due, c)
			}
		}

		sent = stillSent
		err := r.resend(ctx, cl, due)
		if err != nil && ctx.Err() == nil {
			r.cfg.Logger.Warn("dead-lettered commands could not be sent again", "error", err)
		}

		for _, c := range due {
			sent[c] = !errors.Is(err, event.ErrUnavailable)
		}
	}
}

// isResendDue reports whether a dead-lettered command is to be sent again without an operator.
func (r *Reactor) isResendDue(c record.DeadLetter) bool {
	failures := c.Cause.Failures
	if !c.Automatic || failures < 1 || failures > maxAutomaticResends {
		return false
	}

	delay := r.cfg.ResendAfter << (failures - 1) // doubles with each failure
	return time.Since(c.DeadLetteredAt) >= delay
}

// resend derives commands from their events again, with the current code, and sends them in order. If some commands
// cannot be derived, it sends the others and returns an error about the first failure.
func (r *Reactor) resend(ctx context.Context, cl *kgo.Client, letters []record.DeadLetter) error {
	if len(letters) == 0 {
		return nil
	}

	partitions, err := r.countTargetPartitions(ctx, kadm.NewClient(cl))
	if err != nil {
		return err
	}

	var firstErr error
	for chunk := range slices.Chunk(letters, drainLimit) {
		events, err := r.readCauses(ctx, chunk)
		if err != nil {
			return err
		}

		var enc record.Encoder
		var commands, moved []*kgo.Record
		for _, c := range chunk {
			command, err := r.deriveAgain(c, events[c.Cause.Event])
			if err != nil {
				if firstErr == nil {
					firstErr = fmt.Errorf("%w: the dead-lettered command %s to %s cannot be sent again: %w",
						event.ErrInvalid, c.Command, c.Stream.In(c.Aggregate), err)
				}

				continue
			}

			commands = append(commands, command.record(&enc, r.cfg.Prefix, partitions))
			// If the target has changed, the processor would remove the dead letter from the wrong partition.
			if command.body.To != c.Stream.In(c.Aggregate) {
				moved = append(moved, c.Tombstone(topology.TopicsOf(r.cfg.Prefix, c.Aggregate).DeadLetters))
			}
		}

		if err := r.write(ctx, cl, commands...); err != nil {
			return err
		}

		if err := r.write(ctx, cl, moved...); err != nil {
			return err
		}
	}

	return firstErr
}

// readCauses reads the events that caused dead-lettered commands. Events that are not in the log are left out.
func (r *Reactor) readCauses(ctx context.Context, letters []record.DeadLetter) (map[event.Position]*kgo.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // reading a forged offset at the log's end would block
	defer cancel()
	offsets := map[event.Position][]int64{} // by partition
	for _, c := range letters {
		if e := c.Cause.Event; r.wants[e.Aggregate] != nil {
			in := event.Position{Aggregate: e.Aggregate, Partition: e.Partition}
			offsets[in] = append(offsets[in], e.Offset)
		}
	}

	out := map[event.Position]*kgo.Record{}
	for at, all := range offsets {
		slices.Sort(all)
		recs, err := partitionlog.At(ctx, r.cfg.Client, topology.TopicsOf(r.cfg.Prefix, at.Aggregate).Events,
			at.Partition, slices.Compact(all))
		if err != nil && !errors.Is(err, event.ErrCorrupt) {
			return nil, fmt.Errorf("reactor %s: the events of dead-lettered commands: %w", r.cfg.Name, err)
		}

		for _, rec := range recs {
			at.Offset = rec.Offset
			out[at] = rec
		}
	}

	return out, nil
}

// deriveAgain returns a dead-lettered command as its event causes it now. rec is nil if the event was not found.
func (r *Reactor) deriveAgain(c record.DeadLetter, rec *kgo.Record) (*outgoing, error) {
	if rec == nil {
		return nil, fmt.Errorf("the log has no event at %s; drop the command", c.Cause.Event)
	}

	var e event.Recorded
	if err := record.ParseEvent(rec, c.Cause.Event.Aggregate, nil, &e.Envelope); err != nil {
		return nil, err
	}

	caused, err := r.deriveCommands(&e)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(caused, func(o outgoing) bool { return o.ID == c.CommandID })
	if i < 0 {
		return nil, fmt.Errorf("in this release of the program, event %s does not cause it; retry it with the "+
			"release that sent it, or drop the command", e.ID())
	}

	caused[i].Cause.Failures = c.Cause.Failures
	return &caused[i], nil
}
