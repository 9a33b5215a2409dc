package reactors

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Pending returns what the reactor has not done for the events of a cut of the log, which must have been read before
// the call. decided has, for each partition (with the offset 0), the first command that is not decided within the cut.
// The reactor may be running.
//
// Work moves from the events to the parked topics, and from both to the commands. Owed looks in that order, so it
// misses nothing that moves meanwhile. It never looks at outcomes, which expire.
func (r *Reactor) Pending(ctx context.Context, decided map[event.Position]int64) (d runner.Pending, err error) {
	cl, err := r.newWriter()
	if err != nil {
		return d, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	partitions := slices.SortedFunc(maps.Keys(decided), comparePositions)
	for _, at := range partitions {
		if r.wants[at.Aggregate] == nil {
			continue
		}

		o, err := partitionlog.StableOffset(ctx, adm, r.group, topology.TopicsOf(r.cfg.Prefix, at.Aggregate).Events,
			at.Partition, func(context.Context) error {
				return nil
			})
		if err != nil {
			return d, fmt.Errorf("reactor %s: %w", r.cfg.Name, err)
		}

		at.Offset = o.At
		if o.At >= 0 {
			d.Offsets = append(d.Offsets, at)
		}
	}

	owed := map[event.Position][]string{}
	err = r.readDeadLetters(ctx, (*kadm.Client).ListEndOffsets,
		func(aggregate string, in topicPartition, p *deadLetterIndex) {
			for _, ptr := range p.list() {
				if !ptr.Dropped { // by an operator
					owed[event.Position{
						Aggregate: aggregate,
						Partition: in.partition,
						Offset:    ptr.Offset,
					}] = ptr.commandIDs
				}
			}
		})
	if err != nil {
		return d, err
	}

	add := func(cause event.Cause, id string) {
		if ids, parked := owed[cause.Event]; cause.Reactor == r.cfg.Name && (!parked || ids != nil) &&
			!slices.Contains(ids, id) {
			owed[cause.Event] = append(ids, id)
		}
	}
	letters := r.newDeadLetteredCommands()
	if err := letters.read(ctx, cl, (*kadm.Client).ListEndOffsets); err != nil {
		return d, err
	}

	for _, c := range letters.commands {
		add(c.Cause, c.CommandID)
	}

	for _, at := range partitions {
		if !slices.Contains(r.cfg.Targets, at.Aggregate) {
			continue
		}

		topic := topology.TopicsOf(r.cfg.Prefix, at.Aggregate).Commands
		starts, err := partitionlog.Starts(ctx, adm, at.Partition, topic)
		if err != nil {
			return d, fmt.Errorf("reactor %s: %w", r.cfg.Name, err)
		}

		from := max(decided[at], starts[topic]) // the commands of an idle log may have expired
		ends, err := partitionlog.Ends(ctx, adm, at.Partition, topic)
		if err == nil {
			err = partitionlog.Read(ctx, r.cfg.Client, partitionlog.Span{
				Topic:     topic,
				Partition: at.Partition,
				From:      from,
				To:        ends[topic],
			}, nil, func(rec *kgo.Record) error {
				if c, _, err := record.ParseCommand(rec, at.Aggregate, r.cfg.Aggregates[at.Aggregate].Members != nil,
					nil); err == nil {
					add(c.Cause, c.ID)
				}

				return nil
			})
		}

		if err != nil {
			return d, fmt.Errorf("reactor %s: its commands that are not decided: %w", r.cfg.Name, err)
		}
	}

	for _, at := range slices.SortedFunc(maps.Keys(owed), comparePositions) {
		d.Events = append(d.Events, runner.PendingEvent{Event: at, Commands: owed[at]})
	}

	return d, nil
}

func comparePositions(a, b event.Position) int {
	return cmp.Or(strings.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition),
		cmp.Compare(a.Offset, b.Offset))
}

// maxCaused is more commands than an event causes in practice.
const maxCaused = 100_000

// PendingRecord returns the record that makes a reactor react to a restored event although its offset is beyond it. It
// must be written in a transaction. was is the event in the backup, and commands those of its runner.PendingEvent.
func PendingRecord(prefix, reactor string, was, restored *event.Envelope, commands []string) *kgo.Record {
	ptr := pointer{
		version:    restored.Version,
		commandIDs: commands,
		DeadLetter: runner.DeadLetter{
			Stream:         restored.Key(),
			Offset:         restored.Offset,
			Reason:         "its reactions had not happened at the time of the backup",
			Retry:          true,
			DeadLetteredAt: time.Now(),
		},
	}
	if commands != nil && was.Tenant != restored.Tenant { // IDs are derived from it
		ptr.commandIDs = slices.Clone(commands)
		for n, left := 0, len(commands); n < maxCaused && left > 0; n++ {
			if i := slices.Index(commands, CommandID(reactor, was, n)); i >= 0 {
				ptr.commandIDs[i] = CommandID(reactor, restored, n)
				left = left - 1
			}
		}
	}

	// the time is that of a clock, so it can be encoded
	rec, _ := topicPartition{
		topology.TopicsOf(prefix, restored.Address().Log()).DeadLetters,
		restored.Partition,
	}.put(reactor, &ptr)
	return rec
}
