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

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/logtail"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxParallelPartitions is the number of partitions that are read at the same time.
const maxParallelPartitions = 4

// maxEventsPerFile is the number of events after which a file is closed. After an interruption, at most this many
// events of each partition have to be copied again.
var maxEventsPerFile int64 = 250_000

// copyCut copies the events of a consistent cut: steps 1 to 3 in the package documentation. The first iteration copies
// all partitions to their ends. Later iterations only add events that were not recorded after the latest copied event.
func (t *incrementWriter) copyCut(ctx context.Context) error {
	if err := t.eachCopier(ctx, (*copier).findStart); err != nil {
		return err
	}

	var cutTime time.Time
	var done atomic.Int64
	for isFirst := true; ; isFirst = false {
		ends, err := t.listOffsets(ctx, t.admin.ListEndOffsets)
		if err != nil {
			return err
		}

		var total int64
		for _, c := range t.copiers {
			total += ends.of(t.topics(c.Log).Events, c.Partition) - c.NextEvent
		}

		var copiedAny atomic.Bool
		onCopied := func(offsets int64) {
			copiedAny.Store(true)
			if isFirst {
				t.Progress("copying", done.Add(offsets), total)
			}
		}
		err = t.eachCopier(ctx, func(c *copier, ctx context.Context) error {
			return c.copy(ctx, ends, !isFirst, cutTime, onCopied)
		})
		if err != nil {
			return err
		}

		if isFirst {
			t.Progress("copying", total, total)
		} else if !copiedAny.Load() {
			// The next step needs the dead letters of all copied commands.
			return t.eachCopier(ctx, func(c *copier, ctx context.Context) error { return c.awaitRepair(ctx) })
		}

		for _, c := range t.copiers {
			if c.Latest.After(cutTime) {
				cutTime = c.Latest
			}
		}
	}
}

// eachCopier calls f for the copiers of all partitions, several at a time, and returns the first error.
func (t *incrementWriter) eachCopier(ctx context.Context, f func(*copier, context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxParallelPartitions)
	for _, c := range t.copiers {
		group.Go(func() error { return f(c, ctx) })
	}

	return group.Wait()
}

// copier copies a partition.
type copier struct {
	*incrementWriter
	// partitionState is the copier's current progress. saved is the progress up to the last closed file.
	partitionState
	saved *partitionState
	// recovery is nil if the partition has never been recovered or restored.
	recovery *topology.Recovery
	// loss contains the offsets at which the partition resumed after its commands topic had lost data.
	// It is zero if there was no such loss.
	loss topology.CommandsLoss
	// nextCommand is the offset of the first command that is not decided within the cut.
	nextCommand int64
	// complete means that the next event is beyond the cut.
	complete bool
	// out is the file that is being written, or nil.
	out *fileWriter
	// clockWarning ensures that the warning about a wrong clock is logged only once.
	clockWarning sync.Once
	// eventTypes are the types of the events that have been copied.
	eventTypes map[string]bool
}

// findStart determines which commands have been decided, and verifies that the log still contains the events to copy.
func (c *copier) findStart(ctx context.Context) error {
	topics := c.topics(c.Log)
	starts, err := partitionlog.Starts(ctx, c.admin, c.Partition, topics.Events)
	if err != nil {
		return err
	}

	ends, err := partitionlog.Ends(ctx, c.admin, c.Partition, topics.Events, topics.Outcomes)
	if err != nil {
		return err
	}

	start := starts[topics.Events]
	end := ends[topics.Events]
	if start > c.NextEvent || end < c.NextEvent {
		return fmt.Errorf("%w: %s/%d has the offsets %d to %d, but the backup continues at %d: the log has lost "+
			"events (docs/runbook/losses.md)",
			event.ErrCorrupt, topics.Events, c.Partition, start, end, c.NextEvent)
	}

	// Outcomes are needed only to recognize repeated commands, so skip those before the deduplication window.
	recent, err := partitionlog.Since(ctx, c.admin, c.Partition, c.dedupWindowStart().UnixMilli(), topics.Outcomes)
	if err != nil {
		return err
	}

	c.NextOutcome = max(c.NextOutcome, recent[topics.Outcomes], c.loss.Outcomes)
	keepWaiting := func(context.Context) error { return nil } // a backup never ends a processor's transaction
	decided, err := partitionlog.StableOffset(ctx, c.admin, c.processorGroup(), topics.Commands, c.Partition,
		keepWaiting)
	if err != nil {
		return err
	}

	if err := c.awaitRepair(ctx, logtail.WitnessesOf(decided)...); err != nil {
		return err
	}

	c.nextCommand = max(decided.At, c.loss.Next)
	if decided.At < 0 {
		// The group's offsets have expired. Use the last outcome instead, as a processor does.
		for o, err := range c.outcomes(ctx, c.loss.Outcomes, ends[topics.Outcomes]) {
			if err != nil {
				return err
			}

			c.nextCommand = max(c.nextCommand, o.CommandOffset+1)
		}
	}

	return nil
}

// awaitRepair waits while the partition's last transaction is torn. The backup would otherwise count commands as
// decided, and lack their events.
func (c *copier) awaitRepair(ctx context.Context, witnesses ...logtail.Witness) error {
	source := logtail.Partition{
		Client:   c.client,
		Log:      c.Log,
		Topics:   c.topics(c.Log),
		Number:   c.Partition,
		Recovery: c.recovery,
	}
	return source.AwaitRepair(ctx, witnesses...)
}

// errStopReading ends a read early.
var errStopReading = errors.New("stop reading")

// copy copies whole commands up to the given end offsets. If stopAtCutTime is true, it stops before the first command
// that was recorded after cutTime. For each command with events, it calls onCopied with the number of offsets it
// advanced.
func (c *copier) copy(
	ctx context.Context,
	ends offsets,
	stopAtCutTime bool,
	cutTime time.Time,
	onCopied func(offsets int64),
) (err error) {
	topics := c.topics(c.Log)
	span := partitionlog.Span{
		Topic:     topics.Events,
		Partition: c.Partition,
		From:      c.NextEvent,
		To:        ends.of(topics.Events, c.Partition),
	}
	if stopAtCutTime && (c.complete || span.From == span.To) {
		return nil
	}
	defer func() {
		if c.out != nil { // after an error
			_ = c.out.close()
		}
	}()
	pull, stop := iter.Pull2(c.outcomes(ctx, c.NextOutcome, ends.of(topics.Outcomes, c.Partition)))
	defer stop()
	join := &outcomeJoin{copier: c, pull: pull}
	var names record.Names
	var current command
	err = partitionlog.Read(ctx, c.client, span, nil, func(r *kgo.Record) error {
		var envelope event.Envelope
		if err := record.ParseEvent(r, c.Log, &names, &envelope); err != nil {
			c.Logger.Warn("skipping a record", "error", err)
			return nil
		}

		c.complete = stopAtCutTime && envelope.RecordedTime.After(cutTime)
		if c.complete {
			return errStopReading
		}

		if err := c.checkNotEncrypted(&envelope); err != nil {
			return err
		}

		c.eventTypes[envelope.Type] = true
		envelope.Data = bytes.Clone(envelope.Data)
		current.events = append(current.events, envelope)
		if !envelope.LastOfCommand {
			return nil
		}

		onCopied(envelope.Offset + 1 - c.NextEvent)
		err := c.add(&current, join)
		current = command{events: current.events[:0]}
		return err
	})
	fail := func(err error) error { return fmt.Errorf("copy %s/%d: %w", topics.Events, c.Partition, err) }
	if err != nil && !errors.Is(err, errStopReading) {
		return fail(err)
	}

	// Copy the commands without events that follow the last event.
	if _, err := join.advanceTo(c.nextCommand - 1); err != nil {
		return fail(err)
	}

	if err := c.closeFile(); err != nil {
		return fail(err)
	}

	return nil
}

// add copies a command with events, and any earlier commands without events.
func (c *copier) add(cmd *command, join *outcomeJoin) error {
	last := &cmd.events[len(cmd.events)-1]
	// An event from before a loss refers to a command offset that is no longer valid.
	if last.Offset >= c.loss.Events {
		outcome, err := join.advanceTo(last.CommandOffset)
		if err != nil {
			return err
		}

		if outcome != nil {
			cmd.digest = outcome.Digest
		}

		c.nextCommand = max(c.nextCommand, last.CommandOffset+1)
	}

	if err := c.write(cmd); err != nil {
		return err
	}

	c.NextEvent = last.Offset + 1
	// A time in the future must not become the time of the cut, because copying would continue until that time.
	if time.Until(last.RecordedTime) > wire.MaxClockSkew {
		c.clockWarning.Do(func() {
			c.Logger.Warn("an event was recorded in this machine's future; if this clock is the wrong one, the "+
				"backup may have an effect without its cause", "event", last.Address().Origin(last.Version))
		})
	} else if last.RecordedTime.After(c.Latest) {
		c.Latest = last.RecordedTime
	}

	if c.out.Events >= maxEventsPerFile {
		return c.closeFile()
	}

	return nil
}

// write appends a command to the current file. It creates a file if none is open.
func (c *copier) write(cmd *command) (err error) {
	if c.out == nil {
		name := fmt.Sprintf("%s-%d-%d.jsonl.zst", c.Log, c.Partition, len(c.Files)+1)
		if c.out, err = createFile(filepath.Join(c.dir, name), c.prefix); err != nil {
			return err
		}
	}

	if c.hasPersonalData(c.Log) {
		cmd.digest = nil
	}

	return c.out.write(cmd)
}

// closeFile closes the current file, if there is one, and saves the progress.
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
	return c.saveProgress(c)
}
