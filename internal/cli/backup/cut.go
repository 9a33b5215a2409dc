package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

// atOnce is how many partitions are read at the same time.
const atOnce = 4

// fileEvents is the number of events after which a file is closed. An interruption loses no more than that of each
// partition.
var fileEvents int64 = 250_000

// cut copies the events: steps 1 to 3 of the package's description.
func (t *taker) cut(ctx context.Context) error {
	if err := t.each(ctx, (*copier).locate); err != nil {
		return err
	}

	var until time.Time
	var done atomic.Int64
	for round := 0; ; round++ {
		ends, err := t.list(ctx, t.admin.ListEndOffsets)
		if err != nil {
			return err
		}

		var total int64
		for _, c := range t.copiers {
			total += ends.of(t.topics(c.Log).Events, c.Partition) - c.NextEvent
		}

		var gained atomic.Bool
		err = t.each(ctx, func(c *copier, ctx context.Context) error {
			return c.copy(ctx, ends, round > 0, until, func(offsets int64) {
				gained.Store(true)
				if round == 0 {
					t.Progress("copying", done.Add(offsets), total)
				}
			})
		})
		if err != nil || round > 0 && !gained.Load() {
			return err
		}
		if round == 0 {
			t.Progress("copying", total, total)
		}

		for _, c := range t.copiers {
			if c.Latest.After(until) {
				until = c.Latest
			}
		}
	}
}

func (t *taker) each(ctx context.Context, f func(*copier, context.Context) error) error {
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(atOnce)
	for _, c := range t.copiers {
		all.Go(func() error { return f(c, ctx) })
	}

	return all.Wait()
}

// copier copies a partition.
type copier struct {
	*taker
	// part is how far it is, saved how far its closed files are.
	part
	saved *part
	loss  topology.CommandsLoss
	// nextCommand is the offset of the first command that is not decided within the cut.
	nextCommand int64
	// complete means that the next event is beyond the cut.
	complete bool
	out      *fileWriter
	warned   sync.Once
	// eventTypes are the types of the events that have been copied.
	eventTypes map[string]bool
}

// locate finds out what has been decided, and whether the log still has what is to be copied.
func (c *copier) locate(ctx context.Context) error {
	topics := c.topics(c.Log)
	starts, err := partitionlog.Starts(ctx, c.admin, c.Partition, topics.Events)
	if err != nil {
		return err
	}

	ends, err := partitionlog.Ends(ctx, c.admin, c.Partition, topics.Events, topics.Outcomes)
	if err != nil {
		return err
	}

	if start, end := starts[topics.Events], ends[topics.Events]; start > c.NextEvent || end < c.NextEvent {
		return fmt.Errorf("%w: %s/%d has the offsets %d to %d, but the backup goes on at %d: the log has lost "+
			"events (docs/runbook/log-lost.md)",
			event.ErrCorrupt, topics.Events, c.Partition, start, end, c.NextEvent)
	}

	recent, err := partitionlog.Since(ctx, c.admin, c.Partition, c.windowBegins().UnixMilli(), topics.Outcomes)
	if err != nil {
		return err
	}

	c.NextOutcome = max(c.NextOutcome, recent[topics.Outcomes], c.loss.Outcomes)
	var decided kadm.Offset
	if decided, err = partitionlog.StableOffset(ctx, c.admin, c.processors(), topics.Commands, c.Partition,
		func(context.Context) error {
			return nil
		}); err != nil {
		return err
	}

	c.nextCommand = max(decided.At, c.loss.Next)
	if decided.At < 0 { // the group's offsets have expired, so the last outcome tells, as it does a processor
		for o, err := range c.outcomes(ctx, c.loss.Outcomes, ends[topics.Outcomes]) {
			c.nextCommand = max(c.nextCommand, o.CommandOffset+1)
			if err != nil {
				return err
			}
		}
	}

	return nil
}

// errEnough ends a read early.
var errEnough = errors.New("enough")

// copy copies whole commands up to the ends. If it is limited, it stops before the first one that was recorded after
// until. It calls gained with the number of offsets of each command that has events.
func (c *copier) copy(
	ctx context.Context,
	ends offsets,
	limited bool,
	until time.Time,
	gained func(offsets int64),
) (err error) {
	topics := c.topics(c.Log)
	span := partitionlog.Span{
		Topic:     topics.Events,
		Partition: c.Partition,
		From:      c.NextEvent,
		To:        ends.of(topics.Events, c.Partition),
	}
	if limited && (c.complete || span.From == span.To) {
		return nil
	}
	defer func() {
		if c.out != nil { // after an error
			_ = c.out.close()
		}
	}()
	pull, stop := iter.Pull2(c.outcomes(ctx, c.NextOutcome, ends.of(topics.Outcomes, c.Partition)))
	defer stop()
	join := &outcomeJoin{to: c, pull: pull}
	var names record.Names
	var current command
	err = partitionlog.Read(ctx, c.kafka, span, nil, func(r *kgo.Record) error {
		var e event.Envelope
		if err := record.ParseEvent(r, c.Log, &names, &e); err != nil {
			c.Logger.Warn("skipping a record", "error", err)
			return nil
		}

		c.complete = limited && e.RecordedTime.After(until)
		if c.complete {
			return errEnough
		}

		c.eventTypes[e.Type] = true
		e.Data = bytes.Clone(e.Data)
		current.events = append(current.events, e)
		if !e.LastOfCommand {
			return nil
		}

		gained(e.Offset + 1 - c.NextEvent)
		err := c.add(&current, join)
		current = command{events: current.events[:0]}
		return err
	})
	if err == nil || errors.Is(err, errEnough) {
		_, err = join.through(c.nextCommand - 1)
	}
	if err == nil {
		err = c.closeFile()
	}
	if err != nil {
		return fmt.Errorf("copy %s/%d: %w", topics.Events, c.Partition, err)
	}

	return nil
}

// add copies a command with events, after the eventless ones before it.
func (c *copier) add(cmd *command, join *outcomeJoin) (err error) {
	last := &cmd.events[len(cmd.events)-1]
	if last.Offset >= c.loss.Events { // otherwise its command offset is from before a loss
		if cmd.digest, err = join.through(last.CommandOffset); err != nil {
			return err
		}

		c.nextCommand = max(c.nextCommand, last.CommandOffset+1)
	}

	if err := c.write(cmd); err != nil {
		return err
	}

	c.NextEvent = last.Offset + 1
	if time.Until(last.RecordedTime) > event.MaxClockSkew { // a time from a wrong clock must not keep the cut open
		c.warned.Do(func() {
			c.Logger.Warn("an event was recorded in this machine's future; if this clock is the wrong one, the "+
				"backup may have an effect without its cause", "event", last.Address().Origin(last.Version))
		})
	} else if last.RecordedTime.After(c.Latest) {
		c.Latest = last.RecordedTime
	}

	if c.out.Events >= fileEvents {
		return c.closeFile()
	}

	return nil
}

func (c *copier) write(cmd *command) (err error) {
	if c.out == nil {
		if c.out, err = createFile(
			filepath.Join(c.dir, fmt.Sprintf("%s-%d-%d.jsonl.zst", c.Log, c.Partition, len(c.Files)+1)),
			c.prefix); err != nil {
			return err
		}
	}

	return c.out.write(cmd)
}

func (c *copier) closeFile() error {
	out := c.out
	c.out = nil
	if out == nil {
		return nil
	}

	if err := out.close(); err != nil {
		return err
	}

	c.Files = append(c.Files, out.file)
	return c.save(c)
}
