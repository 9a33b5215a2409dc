package processor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
)

// restorer brings the stores of newly assigned partitions up to date with the log.
type restorer struct {
	opts  []kgo.Opt
	admin *kgo.Client
	group string
	log   *slog.Logger
	// described are the topics. setAside replaces a store of an earlier generation.
	topicInfo
	replaceStore func(*partition) error
	// rebuilding limits how many stores are rebuilt at the same time, because that takes memory.
	rebuilding chan struct{}
}

// restore reads what the log has beyond the partition's checkpoint, behind a barrier: when it returns, the store has
// every event of every transaction that former owners of the partition could commit. Package partitionlog explains the
// order of the steps.
//
// It returns the offset of the next command. Errors wrap event.ErrUnavailable, and the caller should retry, or
// event.ErrCorrupt, which means that the log and the store contradict each other and an operator has to investigate.
func (rs *restorer) restore(ctx context.Context, p *partition) (next int64, err error) {
	if topic, ok := rs.replaced(p.topics); ok {
		return 0, newLossError(p, topic, "topic %s was deleted and recreated", topic)
	}

	adm := kadm.NewClient(rs.admin)
	decided, err := partitionlog.StableOffset(ctx, adm, rs.group, p.topics.Commands, p.number,
		rs.unblocker(p, p.topics.Events, p.topics.Outcomes, p.topics.Snapshots))
	if err != nil {
		return 0, err
	}

	committed := decided.At
	end, err := partitionlog.Ends(ctx, adm, p.number, p.topics.All()...)
	if err != nil {
		return 0, err
	}

	start, err := partitionlog.Starts(ctx, adm, p.number, p.topics.Events, p.topics.Outcomes)
	if err != nil {
		return 0, err
	}

	log := bounds{start: start, end: end, eventsID: rs.ids[p.topics.Events], committed: committed}
	var cp store.Checkpoint
	ok := p.store != nil
	if ok {
		cp, ok, err = p.store.Checkpoint()
	}

	switch {
	case p.store == nil, ok && err == nil && cp.Generation != p.recovery.CurrentGeneration():
		if err := rs.replaceStore(p); err != nil {
			return 0, fmt.Errorf("restore %s: %w", p, err)
		}

		ok, p.last = false, committedEvent{}
	case ok && err == nil:
		if err := p.checkAgainstLog(&cp, log); err != nil {
			return 0, err
		}

		if err := rs.resolveInDoubt(ctx, p, start[p.topics.Events]); err != nil {
			return 0, err
		}
	}

	unique := slices.ContainsFunc(p.typ.Members, func(t *aggregates.Type) bool { return len(t.Unique) > 0 })
	if unique {
		p.store.Indexes = func(key event.StreamKey) bool { return hasUniqueFields(p.typ, key) }
	}

	if err != nil || ok && cp.StateVersion != p.typ.Version {
		rs.log.Info("discarding the local store: it has another version of the aggregate type",
			"partition", p.String(), "error", err)
		ok = false
	}

	if ok && p.damaged {
		rs.log.Warn("discarding the damaged local store", "partition", p.String())
		ok = false
	}

	if first := start[p.topics.Events]; ok && first > cp.NextEvent {
		rs.log.Warn("the log begins after the events in the local store: rebuilding it from snapshots",
			"partition", p.String(), "begin", first, "next", cp.NextEvent)
		ok = false
	}

	if ok {
		p.cp = cp
		p.store.Resume()
		err = rs.catchUp(ctx, p, log)
		if errors.Is(err, store.ErrGap) {
			rs.log.Warn("the local store has a gap: rebuilding it from the log", "partition", p.String(), "error", err)
			ok = false
		} else if err != nil {
			return 0, err
		}
	}

	for snapshots := true; !ok; snapshots = false {
		switch err := rs.rebuild(ctx, p, log, snapshots); {
		case err == nil:
			ok = true
		case !errors.Is(err, store.ErrGap):
			return 0, err
		case snapshots:
			rs.log.Warn("no usable snapshots: reading all events", "partition", p.String(), "error", err)
		default:
			return 0, fmt.Errorf("%w. The gap is in the log itself: events are missing, or something other than the "+
				"processor wrote to the topic. The partition decides nothing; "+
				"check who may write to the topic, run `cqrsflow topology verify`, restore the missing records, and "+
				"restart the processor", err)
		}
	}

	p.damaged = false
	p.cache.clear()
	if unique {
		if err := p.reindex(ctx, rs.log); err != nil {
			return 0, err
		}
	}

	if p.round, err = p.lastRound(time.Now()); err != nil {
		return 0, fmt.Errorf("restore %s: %w", p, err)
	}

	next = p.cp.NextCommand
	if committed >= 0 {
		next = committed
	}

	if committed >= 0 { // last, because it may have happened while the events were read
		if err := checkTruncation(ctx, adm, p, decided); err != nil {
			return 0, err
		}
	}

	if last := end[p.topics.Commands]; next > last {
		return 0, newLossError(p, p.topics.Commands, "%s ends at offset %d, but commands up to %d were decided",
			p.topics.Commands, last, next)
	}

	return next, nil
}

// newMissingStartError returns the error for a log without its beginning and without snapshots to replace it.
func newMissingStartError(p *partition, first int64) error {
	return fmt.Errorf("%w: partition %s: %s begins at offset %d, and there are no snapshots of the events before "+
		"it. Streams without their beginning cannot be read, so nothing can recover the partition without them; "+
		"restore the missing records, correct the topic's retention with `cqrsflow topology apply`, and restart the "+
		"processor", event.ErrCorrupt, p, p.topics.Events, first)
}

// bounds are the offsets of a partition's topics at the barrier.
type bounds struct {
	start, end map[string]int64
	eventsID   [16]byte
	// committed is the group's offset; -1 for none.
	committed int64
}

// catchUp reads what the log has beyond the store's checkpoint.
func (rs *restorer) catchUp(ctx context.Context, p *partition, log bounds) error {
	l, err := newLoader(p, p.cp, false)
	if err != nil {
		return err
	}
	defer l.Close()
	if err := rs.readTail(ctx, l, log, p.cp.NextEvent); err != nil {
		return err
	}

	return p.verifySnapshots(ctx)
}

// rebuild rebuilds the store from the log. It begins with the snapshots topic if snapshots is true.
func (rs *restorer) rebuild(ctx context.Context, p *partition, log bounds, snapshots bool) error {
	select {
	case rs.rebuilding <- struct{}{}:
		defer func() { <-rs.rebuilding }()
	case <-ctx.Done():
		return ctx.Err()
	}

	begin := store.Checkpoint{
		StateVersion: p.typ.Version, EventsID: log.eventsID, LastAppend: -1,
		Generation: p.recovery.CurrentGeneration(), NextCommand: p.commandsLoss().Next,
	}
	if snapshots {
		if ok, err := rs.fromSnapshots(ctx, p, begin, log); err != nil {
			return err
		} else if ok {
			return rs.catchUp(ctx, p, log)
		}
	}

	if first := log.start[p.topics.Events]; first > p.recovery.FirstEvent() {
		return newMissingStartError(p, first)
	}

	l, err := newLoader(p, begin, true)
	if err != nil {
		return err
	}
	defer l.Close()
	if log.committed >= 0 {
		// The window needs the outcomes of recent commands only. Without a committed offset, the last outcome
		// determines where to continue, however old it is.
		since := time.Now().Add(-p.limits.window.Age).UnixMilli()
		recent, err := partitionlog.Since(ctx, kadm.NewClient(rs.admin), p.number, since, p.topics.Outcomes)
		if err != nil {
			return err
		}

		l.Checkpoint.NextOutcome = max(0, recent[p.topics.Outcomes])
	}

	return rs.readTail(ctx, l, log, 0)
}

// readTail reads events from the given offset, and outcomes from the checkpoint's, up to the ends, and loads them into
// the store. It merges them in the order of their commands, so the window is filled in the order in which they were
// decided.
func (rs *restorer) readTail(ctx context.Context, l *loader, log bounds, from int64) error {
	p := l.p
	reading, cancel := context.WithCancel(ctx)
	defer cancel()
	const batch = 256 // one outcome at a time would take longer to hand over than to read
	outcomes := make(chan []event.Outcome, 4)
	read := make(chan error, 1)
	so := partitionlog.Span{
		Topic:     p.topics.Outcomes,
		Partition: p.number,
		From:      max(l.Checkpoint.NextOutcome, log.start[p.topics.Outcomes]),
		To:        log.end[p.topics.Outcomes],
	}
	go func() {
		defer close(outcomes)
		var names record.Names
		var next []event.Outcome
		send := func() error {
			select {
			case outcomes <- next:
				next = make([]event.Outcome, 0, batch)
				return nil
			case <-reading.Done():
				return reading.Err()
			}
		}
		err := partitionlog.Read(reading, rs.opts, so, rs.unblocker(p, so.Topic), func(r *kgo.Record) error {
			o, err := record.ParseOutcome(r, p.typ.Name, &names)
			if err != nil {
				rs.log.Warn("skipping a record", "error", err)
				return nil
			}

			next = append(next, o)
			if len(next) < batch {
				return nil
			}

			return send()
		})
		if err == nil {
			err = send()
		}

		read <- err
	}()
	var next []event.Outcome
	// After a loss of commands, their offsets start over. Later commands come after all lost ones.
	since := p.commandsLoss()
	order := func(lost bool, offset int64) int64 {
		if lost {
			return offset - math.MaxInt64/2
		}

		return offset
	}
	// before processes the outcomes of all commands before the offset, and returns the outcome at the offset, if there
	// is one.
	before := func(offset int64) (*event.Outcome, error) {
		for {
			if len(next) == 0 {
				more, ok := <-outcomes
				if !ok {
					return nil, nil
				}

				next = more
				continue
			}

			o := &next[0]
			if at := order(o.Offset < since.Outcomes, o.CommandOffset); at >= offset {
				if at == offset {
					return o, nil
				}

				return nil, nil
			}

			if err := l.outcome(o); err != nil {
				return nil, err
			}

			next = next[1:]
		}
	}
	var names record.Names
	var env event.Envelope
	s := partitionlog.Span{
		Topic:     p.topics.Events,
		Partition: p.number,
		From:      max(from, log.start[p.topics.Events]),
		To:        log.end[p.topics.Events],
	}
	err := partitionlog.Read(reading, rs.opts, s, rs.unblocker(p, s.Topic), func(r *kgo.Record) error {
		if err := record.ParseEvent(r, p.typ.Name, &names, &env); err != nil {
			rs.log.Warn("skipping a record", "error", err)
			return nil
		}

		var o *event.Outcome
		if env.LastOfCommand {
			var err error
			if o, err = before(order(env.Offset < since.Events, env.CommandOffset)); err != nil {
				return err
			}
		}

		return l.event(&env, o)
	})
	if err == nil {
		_, err = before(math.MaxInt64)
	}
	if err == nil {
		err = <-read
	}

	cancel()
	for range outcomes { // let the reader end
	}

	if err != nil {
		return fmt.Errorf("restore %s: %w", p, err)
	}

	l.Checkpoint.NextEvent = max(l.Checkpoint.NextEvent, s.To)
	l.Checkpoint.NextOutcome = max(l.Checkpoint.NextOutcome, so.To)
	return l.load(ctx)
}

// unblocker returns a function that ends the transactions that departed owners have left open in the partition of the
// topics.
func (rs *restorer) unblocker(p *partition, topics ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		for _, topic := range topics {
			if err := newHangingResolver(rs.admin, rs.opts, rs.group, rs.log).Unblock(ctx, topic,
				p.number); err != nil &&
				ctx.Err() == nil {
				rs.log.Warn("cannot end a departed owner's transaction: waiting until it times out",
					"partition", p.String(), "error", err)
			}
		}

		return nil
	}
}
