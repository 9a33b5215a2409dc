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

// Commands is the Source of a parked command.
const Commands runner.Source = "commands"

// maxAutomaticResends is how often a parked command is sent again without an operator: by default, for about an hour
// and a half.
const maxAutomaticResends = 10

// deadLetteredCommands has the reactor's parked commands. It is the fold of the parked topics of its targets. It is not
// safe for concurrent use.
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

// read reads what has been committed since the last call. Usually there is nothing, and it takes one request.
func (d *deadLetteredCommands) read(ctx context.Context, cl *kgo.Client, upTo lister) error {
	targets := map[string]string{}
	for _, aggregate := range d.r.cfg.Targets {
		targets[topology.TopicsOf(d.r.cfg.Prefix, aggregate).DeadLetters] = aggregate
	}

	ends, err := upTo(kadm.NewClient(cl), ctx, slices.Collect(maps.Keys(targets))...)
	if err = cmp.Or(err, ends.Error()); err != nil {
		return fmt.Errorf("%w: reactor %s: parked commands: %w", event.ErrUnavailable, d.r.cfg.Name, err)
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
			switch key := (commandKey{at, string(rec.Key)}); {
			case !record.IsDeadLetter(rec, d.r.cfg.Name):
			case rec.Value == nil:
				delete(d.commands, key)
			default:
				d.commands[key], err = record.ParseDeadLetter(rec, targets[end.Topic])
			}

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

// withCommands calls f with a writer and the parked commands to a stream; to all if aggregate and stream are empty.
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

// retryCommands sends parked commands again when they are due, until ctx ends. The member that has the event's
// partition does that. If two do, the processor recognises the repeat by its ID.
func (r *Reactor) retryCommands(ctx context.Context) {
	cl, err := r.newWriter()
	if err != nil { // Run fails for the same reason
		return
	}
	defer cl.Close()
	d := r.newDeadLetteredCommands()
	sent := map[record.DeadLetter]bool{} // a command stays parked until the processor has decided its retry
	for backoff.Sleep(ctx, r.cfg.ResendAfter) == nil {
		if err := d.read(ctx, cl, (*kadm.Client).ListCommittedOffsets); err != nil {
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "cannot look for parked commands", "error", err)
			continue
		}

		own := d.list(func(c record.DeadLetter) bool {
			from := c.Cause.Event
			return r.assignments.get(topicPartition{
				topology.TopicsOf(r.cfg.Prefix, from.Aggregate).Events,
				from.Partition,
			}) != nil
		})
		r.commandDeadLetters.Store(int64(len(own)))
		var due []record.DeadLetter
		still := map[record.DeadLetter]bool{}
		for _, c := range own {
			still[c] = sent[c]
			if !sent[c] && r.isResendDue(c) {
				due = append(due, c)
			}
		}

		sent = still
		err := r.resend(ctx, cl, due)
		if err != nil && ctx.Err() == nil {
			r.cfg.Logger.Warn("parked commands could not be sent again", "error", err)
		}

		for _, c := range due {
			sent[c] = !errors.Is(err, event.ErrUnavailable)
		}
	}
}

// isResendDue reports whether a parked command is to be sent again without an operator.
func (r *Reactor) isResendDue(c record.DeadLetter) bool {
	n := c.Cause.Failures
	return c.Automatic && n >= 1 && n <= maxAutomaticResends && time.Since(c.DeadLetteredAt) >= r.cfg.ResendAfter<<(n-1)
}

// resend derives commands from their events again, with this program's code, and sends them in order. It sends all that
// it can, and returns an error about the first of the others.
func (r *Reactor) resend(ctx context.Context, cl *kgo.Client, parked []record.DeadLetter) (failed error) {
	if len(parked) == 0 {
		return nil
	}

	partitions, err := r.countTargetPartitions(ctx, kadm.NewClient(cl))
	if err != nil {
		return err
	}

	for some := range slices.Chunk(parked, drainLimit) {
		events, err := r.readCauses(ctx, some)
		if err != nil {
			return err
		}

		var enc record.Encoder
		var commands, moved []*kgo.Record
		for _, c := range some {
			again, err := r.deriveAgain(c, events[c.Cause.Event])
			if err != nil {
				failed = cmp.Or(failed,
					fmt.Errorf("%w: the parked command %s to %s cannot be sent again: %w",
						event.ErrInvalid, c.Command, c.Stream.In(c.Aggregate), err))
				continue
			}

			commands = append(commands, again.record(&enc, r.cfg.Prefix, partitions))
			if again.body.To != c.Stream.In(c.Aggregate) { // the processor would remove it from another partition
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

	return failed
}

// readCauses reads the events that caused parked commands. Those that the log does not have are left out.
func (r *Reactor) readCauses(ctx context.Context, parked []record.DeadLetter) (map[event.Position]*kgo.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute) // a forged offset at the log's end would be waited for
	defer cancel()
	offsets := map[event.Position][]int64{} // by partition
	for _, c := range parked {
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
			return nil, fmt.Errorf("reactor %s: the events of parked commands: %w", r.cfg.Name, err)
		}

		for _, rec := range recs {
			at.Offset = rec.Offset
			out[at] = rec
		}
	}

	return out, nil
}

// deriveAgain returns a parked command as its event causes it now. rec is nil if the event was not found.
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
		return nil, fmt.Errorf("in this release of the program, event %s does not cause it; ask a process of the "+
			"release that sent it, or drop the command", e.ID())
	}

	caused[i].Cause.Failures = c.Cause.Failures
	return &caused[i], nil
}
