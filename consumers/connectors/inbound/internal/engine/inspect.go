package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// ErrNeedsOperator means that an inbound could skip or repeat records if it continued. Engine.Seek resolves it.
var ErrNeedsOperator = errors.New("it waits for an operator")

// inspection compares the stored progress with the evidence in Kafka. Nothing of it is stored, so an inbound continues
// by itself when the right database, Name or Topic is back.
type inspection struct {
	stored   store.State
	group    group
	lastLoss int64
	// seekCount is Kafka's copy of stored.Interventions.
	seekCount int64
	// committed is the best knowledge of how far records have been processed. It is the stored progress, unless the
	// consumer group or a removed inbound knows better.
	committed store.Progress
	// doubts are the reasons why the stored state as a whole cannot be trusted.
	doubts []string
	// predecessor is the name of a removed inbound that has read the topic further, or "".
	predecessor string
	// repeats is true if the store has lost recent progress, whose records can safely be processed again.
	repeats bool

	// inspectTopic sets these fields.
	extent Extent
	gaps   map[int]Gap
}

// Check returns an error that wraps ErrNeedsOperator if the inbound cannot continue by itself. It changes nothing, and
// also works before the tables exist.
func (e *Engine) Check(ctx context.Context) error {
	found, err := e.inspect(ctx)
	if err != nil {
		return err
	}

	return found.problem(e.cfg.Name)
}

// Doubts returns the reasons why the stored state cannot be trusted. Unlike Check, it does not need the foreign topic.
func (e *Engine) Doubts(ctx context.Context) ([]string, error) {
	found, err := e.inspectState(ctx)
	if err != nil {
		return nil, err
	}

	return found.doubts, nil
}

// inspect runs inspectState and inspectTopic.
func (e *Engine) inspect(ctx context.Context) (*inspection, error) {
	found, err := e.inspectState(ctx)
	if err != nil {
		return nil, err
	}

	return found, e.inspectTopic(ctx, found)
}

// inspectState looks for losses in PostgreSQL and in the log. It does not need the foreign topic.
func (e *Engine) inspectState(ctx context.Context) (found *inspection, err error) {
	found = &inspection{}
	// Kafka is read first. Otherwise a running owner could make the group look newer than the store.
	if found.group, err = readGroup(ctx, e.cfg.Client, groupName(e.cfg.Prefix, e.cfg.Name)); err != nil {
		return nil, err
	}

	if found.seekCount, err = e.readSeekCount(ctx); err != nil {
		return nil, err
	}

	if found.lastLoss, err = e.losses.lastLoss(ctx); err != nil {
		return nil, err
	}

	hasStarted, err := e.hasStarted(ctx)
	if err != nil {
		return nil, err
	}

	if found.stored, err = e.cfg.Store.State(ctx); err != nil && !lacksTables(err) {
		return nil, err
	}

	found.committed = found.stored.Progress
	isOutdated := found.group.isNewerThan(found.stored.Progress, e.cfg.Topic)
	found.repeats = isOutdated && found.canRepeat(e.cfg.MaxRepeatAge)
	if isOutdated && !found.repeats {
		found.committed = found.group.progressIn(e.cfg.Topic)
		found.doubts = append(found.doubts, describeLostProgress(found.stored.Progress, found.group, e.cfg.Topic))
	}

	if found.hasLostSeek() && !isOutdated {
		found.doubts = append(found.doubts, "PostgreSQL has lost a seek of this inbound")
	}

	if hasStarted && found.stored.IsEmpty() && !isOutdated && found.stored.Doubt == "" {
		found.doubts = append(found.doubts, "PostgreSQL has lost the progress of this inbound, which has run before")
	}

	if found.stored.Doubt != "" {
		found.doubts = append(found.doubts, found.stored.Doubt)
	}

	if found.lastLoss > found.stored.LastLoss {
		found.doubts = append(found.doubts, describeLostEvents(found.stored.Progress, found.lastLoss))
	}

	return found, nil
}

// canRepeat reports whether the inbound can continue at an outdated state, as a failover of PostgreSQL leaves it. That
// state must be recent, and no seek may have been lost.
func (i *inspection) canRepeat(maxAge time.Duration) bool {
	stored := i.stored
	isSameHistory := stored.Positions != nil && bytes.Equal(i.group.TopicID, stored.TopicID[:]) && !i.hasLostSeek()
	return isSameHistory && stored.Age != nil && *stored.Age < maxAge
}

func (i *inspection) hasLostSeek() bool { return i.seekCount > i.stored.Interventions }

func lacksTables(err error) bool { return pg.IsMissing(pg.SQLState(err)) }

// inspectTopic compares the committed progress with the topic.
func (e *Engine) inspectTopic(ctx context.Context, found *inspection) (err error) {
	if found.extent, err = ExtentOf(ctx, e.cfg.Client, e.cfg.Topic); err != nil {
		return err
	}

	if found.stored.Positions == nil || found.stored.Doubt != "" {
		if err := e.findPredecessor(ctx, found); err != nil {
			return err
		}
	}

	if found.committed.Positions == nil {
		return nil
	}

	if found.committed.TopicID == [16]byte{} { // Another program has set the offsets of the group.
		found.committed.TopicID = found.extent.TopicID
	}

	found.gaps, err = found.extent.Gaps(ctx, e.cfg.Client, found.committed)
	return err
}

// findPredecessor looks for a removed inbound that has read the topic, because an inbound without progress may be the
// same one with a new name.
func (e *Engine) findPredecessor(ctx context.Context, found *inspection) error {
	removed, err := e.cfg.Store.Removed(ctx, e.cfg.Declared)
	if err != nil && !lacksTables(err) {
		return err
	}

	groups, err := readGroups(ctx, e.cfg.Client, e.cfg.Prefix, e.cfg.Declared)
	if err != nil {
		return err
	}

	for _, g := range groups {
		name := strings.TrimSuffix(strings.TrimPrefix(g.name, e.cfg.Prefix+groupInfix), groupSuffix)
		removed = append(removed, store.Removed{Name: name, Progress: g.progressIn(e.cfg.Topic)})
	}

	removed = slices.DeleteFunc(removed, func(former store.Removed) bool {
		return former.TopicID != found.extent.TopicID
	})
	if len(removed) == 0 {
		return nil
	}

	// After several changes of the name, the last name has read furthest.
	former := slices.MaxFunc(removed, func(a, b store.Removed) int {
		return int(sumOfOffsets(a.Progress) - sumOfOffsets(b.Progress))
	})
	if found.committed.Positions != nil && sumOfOffsets(former.Progress) <= sumOfOffsets(found.committed) {
		return nil
	}

	found.predecessor = former.Name
	found.committed = former.Progress
	found.doubts = append(found.doubts, fmt.Sprintf("the removed inbound %s has read %s up to %s, and a new Name does "+
		"not take over its waiting records, its dead letters and its deduplication", former.Name, e.cfg.Topic,
		formatOffsets(former.Progress)))
	return nil
}

func sumOfOffsets(progress store.Progress) (sum int64) {
	for _, at := range progress.Positions {
		sum += at.Offset
	}

	return sum
}

// maxListedGaps limits the length of a message about a topic with many partitions.
const maxListedGaps = 5

// reasons returns the doubts, followed by the reasons of the gaps.
func (i *inspection) reasons() []string {
	var gaps []string
	for _, partition := range slices.Sorted(maps.Keys(i.gaps)) {
		gaps = append(gaps, i.gaps[partition].reason)
	}

	return slices.Concat(i.doubts, slices.Compact(gaps))
}

// problem returns an error that wraps ErrNeedsOperator if there are doubts or gaps.
func (i *inspection) problem(inbound string) error {
	reasons := i.reasons()
	if len(reasons) == 0 {
		return nil
	}

	if limit := len(i.doubts) + maxListedGaps; len(reasons) > limit {
		reasons = append(reasons[:limit], fmt.Sprintf("%d further partitions are affected", len(reasons)-limit))
	}

	choices := "committed|start|end|TIME"
	hasUnknownOffset := slices.ContainsFunc(slices.Collect(maps.Values(i.gaps)), func(gap Gap) bool {
		return gap.next == unknownOffset
	})
	if hasUnknownOffset || i.committed.Positions == nil {
		choices = "start|end|TIME"
	}

	// The command comes first, because a stored problem is cut off if it is long.
	return fmt.Errorf("%w: %w to pause it, and to run `cqrsflow consumer seek %s --to %s`: %s",
		event.ErrConfig, ErrNeedsOperator, inbound, choices, strings.Join(reasons, "; "))
}

func describeLostProgress(stored store.Progress, newer group, topic string) string {
	inGroup := fmt.Sprintf("the consumer group %s has committed %s",
		newer.name, formatOffsets(newer.progressIn(topic)))
	if len(newer.offsets[topic]) == 0 {
		inGroup = fmt.Sprintf("the consumer group %s has offsets in another topic", newer.name)
	}

	records := "its waiting records and dead letters"
	if newer.Revision > 0 {
		records = fmt.Sprintf("its %d waiting records and %d dead letters", newer.Waiting, newer.Dead)
	}

	if stored.Positions == nil {
		return fmt.Sprintf("PostgreSQL has lost the progress of this inbound: %s, and %s before these offsets are lost",
			inGroup, records)
	}

	return fmt.Sprintf("PostgreSQL has an older state of this inbound: %s, but the stored offsets are %s; those of %s "+
		"that are newer than this state are lost, and records that are still stored may have been processed "+
		"since", inGroup, formatOffsets(stored), records)
}

func describeLostEvents(stored store.Progress, lastLoss int64) string {
	recovered := time.UnixMilli(lastLoss).UTC().Format(time.RFC3339)
	if stored.Positions == nil {
		return fmt.Sprintf("the log was recovered at %s, so it may have the effects of records although this inbound "+
			"has no progress", recovered)
	}

	return fmt.Sprintf("the log was recovered at %s, so it may lack the effects of the last records that were "+
		"processed before", recovered)
}

// formatOffsets returns the offsets in the form that a seek accepts.
func formatOffsets(progress store.Progress) string {
	pairs := make([]string, len(progress.Positions))
	for partition, at := range progress.Positions {
		pairs[partition] = fmt.Sprintf("%d=%d", partition, at.Offset)
	}

	return strings.Join(pairs, ",")
}
