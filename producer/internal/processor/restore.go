package processor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// restorer brings the stores of newly assigned partitions, and of followed partitions, up to date with the log.
type restorer struct {
	admin   *kgo.Client
	checker *partitionlog.Checker
	prefix  string
	group   string
	log     *slog.Logger
	// cipher decrypts the personal fields of events. It is nil in a program without personal data.
	cipher personal.Cipher
	// topicInfo describes the partition's topics. replaceStore replaces a store that was built before the log was
	// recovered from a loss of data.
	topicInfo
	replaceStore func(*partition) error
	// rebuilding limits how many stores are rebuilt at the same time, because that takes memory.
	rebuilding chan struct{}
	// executable and uncomparedLogs are those of the Config.
	executable     string
	uncomparedLogs []string
	// following is true for a partition that another process owns. progress, if set, receives the offset of each event
	// that has been read.
	following bool
	progress  *atomic.Int64
}

// newRestorer returns a restorer for the partitions of the topics that info describes.
func (p *Processor) newRestorer(log *slog.Logger, info topicInfo) *restorer {
	return &restorer{
		cipher:         p.cfg.Cipher,
		admin:          p.admin,
		checker:        p.checker,
		prefix:         p.cfg.Prefix,
		group:          p.cfg.group,
		log:            log,
		topicInfo:      info,
		replaceStore:   p.replaceStore,
		rebuilding:     p.rebuilding,
		executable:     p.cfg.Executable,
		uncomparedLogs: p.cfg.UncomparedLogs,
	}
}

// restore reads the log from the partition's checkpoint on. It first waits until the transactions of former owners have
// ended, which is called the barrier. So when restore returns, the store contains every event of every transaction that
// former owners of the partition could commit. Package partitionlog explains the order of the steps.
//
// restore returns the offset of the next command. If the error wraps event.ErrUnavailable, the caller should retry. If
// it wraps event.ErrCorrupt, the log and the store contradict each other, and an operator has to investigate. After
// a *tornError, the caller must append the missing records, and call restore again.
func (rs *restorer) restore(ctx context.Context, part *partition) (next int64, err error) {
	if topic, ok := rs.findRecreatedTopic(part.topics); ok {
		return 0, newLossError(part, topic, "topic %s was deleted and recreated", topic)
	}

	adm := kadm.NewClient(rs.admin)
	decided, err := partitionlog.StableOffset(ctx, adm, rs.group, part.topics.Commands, part.number,
		rs.unblocker(part, part.topics.Events, part.topics.Outcomes, part.topics.Snapshots))
	if err != nil {
		return 0, err
	}

	committed := decided.At
	end, err := partitionlog.Ends(ctx, adm, part.number, part.topics.All()...)
	if err != nil {
		return 0, err
	}

	start, err := partitionlog.Starts(ctx, adm, part.number, part.topics.Events, part.topics.Outcomes)
	if err != nil {
		return 0, err
	}

	log := bounds{start: start, end: end, eventsID: rs.ids[part.topics.Events], committed: committed}
	answered, err := rs.checkTail(ctx, part, log, decided)
	if err != nil {
		return 0, err
	}

	if err := rs.update(ctx, part, log); err != nil {
		return 0, err
	}

	part.round, err = part.lastRound(time.Now())
	if err != nil {
		return 0, fmt.Errorf("restore %s: %w", part, err)
	}

	// An answered command is never decided again, even if the group's offset is missing from its transaction.
	next = max(committed, part.cp.NextCommand, answered)

	// This check comes last, because the topic may have been truncated while the events were read.
	if committed >= 0 {
		if err := checkTruncation(ctx, adm, part, decided); err != nil {
			return 0, err
		}
	}

	if last := end[part.topics.Commands]; next > last {
		return 0, newLossError(part, part.topics.Commands, "%s ends at offset %d, but commands up to %d were decided",
			part.topics.Commands, last, next)
	}

	return next, nil
}

// update brings the store up to the end of the bounds, including the data that is derived from states. Its errors are
// those of restore.
func (rs *restorer) update(ctx context.Context, part *partition, log bounds) (err error) {
	defer func() {
		part.prepared = err == nil
		part.storeReads = 0
	}()
	if err := rs.catchUpOrRebuild(ctx, part, log); err != nil {
		return err
	}

	if !part.prepared {
		if err := part.store.SetNote(store.Executable, []byte(rs.executable)); err != nil {
			return fmt.Errorf("restore %s: %w", part, err)
		}
	}

	part.damaged = false
	part.cache.clear()
	streamLog := rs.log
	if rs.following && part.prepared {
		streamLog = slog.New(slog.DiscardHandler) // each update would report the same unreadable streams again
	}

	if part.store.Indexes != nil {
		if err := part.reindex(ctx, streamLog); err != nil {
			return err
		}
	}

	if part.typ.Personal {
		if err := part.eraseLoaded(ctx, streamLog); err != nil {
			return fmt.Errorf("restore %s: remove erased personal data: %w", part, err)
		}
	}

	if rs.following {
		if err := part.snapshotLongStreams(ctx); err != nil {
			return fmt.Errorf("restore %s: write local snapshots: %w", part, err)
		}
	}

	return nil
}

// indexedSnapshotEvents replaces Config.SnapshotEvents for a follower of a log with unique fields, because such a
// follower replays a stream after each change.
const indexedSnapshotEvents = 8

// configureStore determines which streams the store's loaders mark.
func (rs *restorer) configureStore(part *partition) {
	part.store.Personal = part.typ.Personal
	part.store.SnapshotEvents = 0 // commands wait for an owner's restore, so it computes as few states as possible
	if rs.following {
		part.store.SnapshotEvents = part.limits.snapshotEvents
	}

	if slices.ContainsFunc(part.typ.Members, func(t *aggregates.Type) bool { return len(t.Unique) > 0 }) {
		part.store.Indexes = func(key event.StreamKey) bool { return hasUniqueFields(part.typ, key) }
		part.store.SnapshotEvents = min(part.store.SnapshotEvents, indexedSnapshotEvents)
	}
}

// catchUpOrRebuild loads the log into the store. It continues from the store's checkpoint if the store is usable.
func (rs *restorer) catchUpOrRebuild(ctx context.Context, part *partition, log bounds) (err error) {
	var cp store.Checkpoint
	reusable := part.store != nil
	if reusable {
		cp, reusable, err = part.store.Checkpoint()
	}

	hasCheckpoint := reusable && err == nil
	switch {
	case part.store == nil, hasCheckpoint && cp.Generation != part.recovery.CurrentGeneration():
		if err := rs.replaceStore(part); err != nil {
			return fmt.Errorf("restore %s: %w", part, err)
		}

		reusable = false
	case hasCheckpoint:
		if err := part.checkAgainstLog(&cp, log); err != nil {
			return err
		}

		isAborted, err := rs.checkRecords(ctx, part, part.lastRecords(&cp))
		if err != nil {
			return err
		}

		if isAborted {
			rs.log.Warn("discarding the local store: it contains a torn transaction", "partition", part.String())
			reusable = false
		}
	}

	rs.configureStore(part)

	// Here, err is the error from reading the checkpoint, which may have another format.
	hasOtherVersion := reusable && cp.StateVersion != part.typ.Version
	if err != nil || hasOtherVersion {
		rs.log.Info("discarding the local store: it has another version of the aggregate type",
			"partition", part.String(), "error", err)
		reusable = false
	}

	if reusable && !part.prepared && rs.hasUncomparedStates(part, &cp) {
		rs.log.Info("discarding the local store: another executable has computed its latest states, and `cqrsflow "+
			"migrate` has not compared them", "partition", part.String())
		reusable = false
	}

	if reusable && part.damaged {
		rs.log.Warn("discarding the damaged local store", "partition", part.String())
		reusable = false
	}

	if first := log.start[part.topics.Events]; reusable && first > cp.NextEvent {
		rs.log.Warn("the log begins after the events in the local store: rebuilding it from snapshots",
			"partition", part.String(), "begin", first, "next", cp.NextEvent)
		reusable = false
	}

	if reusable {
		part.cp = cp
		if !part.prepared {
			part.store.Resume()
		}

		err = rs.catchUp(ctx, part, log)
		if errors.Is(err, store.ErrGap) {
			rs.log.Warn("the local store has a gap: rebuilding it from the log",
				"partition", part.String(), "error", err)
			reusable = false
		} else if err != nil {
			return err
		}
	}

	if reusable {
		return nil
	}

	part.prepared = false
	return rs.rebuild(ctx, part, log)
}

// hasUncomparedStates reports whether a store can have states that this executable would compute differently. Those in
// snapshots have been compared with it.
func (rs *restorer) hasUncomparedStates(part *partition, cp *store.Checkpoint) bool {
	if !slices.Contains(rs.uncomparedLogs, part.typ.Name) {
		return false
	}

	author, _, noteErr := part.store.Note(store.Executable)
	last, roundErr := part.lastRound(time.Now())
	return noteErr != nil || roundErr != nil ||
		(string(author) != rs.executable && last.lastMarker.GetEvents() != cp.Events)
}

// newMissingStartError returns the error for a log whose beginning was deleted, and that has no snapshots to replace
// the beginning.
func newMissingStartError(p *partition, first int64) error {
	return fmt.Errorf("%w: partition %s: %s begins at offset %d, and there are no snapshots of the events before "+
		"it. Streams without their beginning cannot be read, so nothing can recover the partition without them; "+
		"restore the missing records, correct the topic's retention with `cqrsflow topology apply`, and restart the "+
		"processor", event.ErrCorrupt, p, p.topics.Events, first)
}

// bounds contains the start and end offsets of a partition's topics, by topic name.
type bounds struct {
	start, end map[string]int64
	eventsID   [16]byte
	// committed is the group's committed offset, or -1 if there is none.
	committed int64
	// endsAtCommitted is true if the end offsets were read while an owner was writing. They can then be within the
	// records of a command, so only the commands before the committed offset are loaded (see cut.go).
	endsAtCommitted bool
}

// excludes reports whether the records of a command are beyond the bounds. order is the result of commandOrder.
func (b *bounds) excludes(order int64) bool { return b.endsAtCommitted && order >= b.committed }

// catchUp reads the log from the store's checkpoint on.
func (rs *restorer) catchUp(ctx context.Context, p *partition, log bounds) error {
	l, err := newLoader(p, p.cp, extendStore)
	if err != nil {
		return err
	}
	defer l.Close()
	if err := rs.readTail(ctx, l, log, p.cp.NextEvent); err != nil {
		return err
	}

	return p.verifySnapshots(ctx)
}

// rebuild rebuilds the store from snapshots. If the result has a gap, it reads all events instead.
func (rs *restorer) rebuild(ctx context.Context, p *partition, log bounds) error {
	err := rs.rebuildOnce(ctx, p, log, startFromSnapshots)
	if !errors.Is(err, store.ErrGap) {
		return err
	}

	rs.log.Warn("no usable snapshots: reading all events", "partition", p.String(), "error", err)
	err = rs.rebuildOnce(ctx, p, log, ignoreSnapshots)
	if !errors.Is(err, store.ErrGap) {
		return err
	}

	return fmt.Errorf("%w. The gap is in the log itself: events are missing, or something other than the "+
		"processor wrote to the topic. The partition decides nothing; "+
		"check who may write to the topic, run `cqrsflow topology verify`, restore the missing records, and "+
		"restart the processor", err)
}

// Values for the useSnapshots parameter of rebuildOnce.
const (
	startFromSnapshots = true
	ignoreSnapshots    = false
)

// rebuildOnce makes one attempt to rebuild the store from the log. It begins with the snapshots topic if useSnapshots
// is true.
func (rs *restorer) rebuildOnce(ctx context.Context, part *partition, log bounds, useSnapshots bool) error {
	select {
	case rs.rebuilding <- struct{}{}:
		defer func() { <-rs.rebuilding }()
	case <-ctx.Done():
		return ctx.Err()
	}

	initial := store.Checkpoint{
		StateVersion: part.typ.Version,
		EventsID:     log.eventsID,
		LastAppend:   -1,
		Generation:   part.recovery.CurrentGeneration(),
		NextCommand:  part.commandsLoss().Next,
	}
	if useSnapshots {
		ok, err := rs.fromSnapshots(ctx, part, initial, log)
		if err != nil {
			return err
		}

		if ok {
			return rs.catchUp(ctx, part, log)
		}
	}

	if first := log.start[part.topics.Events]; first > part.recovery.FirstEvent() {
		return newMissingStartError(part, first)
	}

	storeLoader, err := newLoader(part, initial, replaceStore)
	if err != nil {
		return err
	}
	defer storeLoader.Close()
	if log.committed >= 0 {
		// The window needs the outcomes of recent commands only. Without a committed offset, the last outcome
		// determines where to continue, however old it is.
		since := time.Now().Add(-part.limits.window).UnixMilli()
		recent, err := partitionlog.Since(ctx, kadm.NewClient(rs.admin), part.number, since, part.topics.Outcomes)
		if err != nil {
			return err
		}

		storeLoader.Checkpoint.NextOutcome = min(max(0, recent[part.topics.Outcomes]), log.end[part.topics.Outcomes])
	}

	return rs.readTail(ctx, storeLoader, log, 0)
}

// unblocker returns a function that ends the transactions that former owners have left open in this partition of the
// topics. A follower ends no transaction, because it may be the current owner's.
func (rs *restorer) unblocker(p *partition, topics ...string) func(context.Context) error {
	if rs.following {
		return abandonRead
	}

	return func(ctx context.Context) error {
		for _, topic := range topics {
			resolver := newHangingResolver(rs.admin, rs.group, rs.log)
			err := resolver.Unblock(ctx, topic, p.number)
			if err != nil && ctx.Err() == nil {
				rs.log.Warn("cannot end a departed owner's transaction: waiting until it times out",
					"partition", p.String(), "error", err)
			}
		}

		return nil
	}
}
