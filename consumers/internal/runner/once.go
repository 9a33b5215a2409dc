package runner

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// This file decides where a sink with Config.Once continues. Such a sink has effects that cannot be rebuilt, so it may
// neither skip nor repeat events unnoticed. The stored checkpoint is therefore compared with the state that was
// committed to the consumer group (topology.SubscriberState). See ADR 7.

// OnceSession is the Session of a sink with Config.Once. It stores all events as jobs in Apply, also those that cannot
// be decoded, and handles them later. So it rejects no event, and DeadLetters only updates the Backlog.
type OnceSession interface {
	Session
	// Start is called once the checkpoint has been verified, and before DeadLetters.
	Start(ctx context.Context) error
	// Backlog describes the jobs at the last call of Apply, DeadLetters or Close. It does no I/O.
	Backlog() Backlog
	// Unhandled returns the events that have been read, but not handled.
	Unhandled(ctx context.Context) (Unhandled, error)
}

// Unhandled contains the sorted offsets of the events of a partition that have been read, but not handled.
type Unhandled struct {
	// Waiting are the events that will be handled without an operator. DeadLetters includes the blocked ones.
	Waiting     []int64
	DeadLetters []int64
	Dropped     []int64
	// HasRedo is true if a waiting event is read again.
	HasRedo bool
}

// Backlog describes the unfinished jobs of a partition.
type Backlog struct {
	jobs.Counts
	// First is their lowest offset, if there are any.
	First int64
	// Problem is the reason why jobs do not advance, or "".
	Problem string
	// FailingKeys contains the keys that have been failing for the longest time. It must not be modified.
	FailingKeys []jobs.FailingKey
	// MayChange is true if the backlog must be updated from time to time.
	MayChange bool
}

// maxRepeatAge is the age up to which events are handled again without an operator, after a failover of PostgreSQL. A
// handler must expect such repeats, because a crash causes them, too.
const maxRepeatAge = time.Hour

// resumePoint is where a partition continues.
type resumePoint struct {
	next int64
	// firstValid is the lowest offset whose stored dead letter or waiting event is still valid.
	firstValid int64
	// seek is the last seek.
	seek topology.Seek
	// isStored is true if the stored checkpoint can stay as it is.
	isStored bool
	// doubt is the reason why it is not known whether the events from next up to doubtEnd have been handled, or "".
	doubt    string
	doubtEnd int64
	// warning describes a loss that needs no operator.
	warning string
}

// resumeOnce returns the checkpoint at which a sink with Config.Once continues, and stores it if it differs from the
// stored one. If an operator has to decide, the error wraps event.ErrCorrupt.
func (w *worker) resumeOnce(ctx context.Context, p readmodel.Partition, log logRange) (readmodel.Checkpoint, error) {
	stored, _ := w.session.Checkpoint()
	point, err := w.runner.findResumePoint(ctx, w.session, p, log)
	if err != nil {
		return stored, err
	}

	// The pause is read after the progress. A process that was frozen during a seek thus does not run from the new
	// position, and a seek that begins later changes the checkpoint that the next batch expects.
	if err := w.runner.cfg.CheckPause(ctx); err != nil {
		return stored, err
	}

	switch {
	case point.doubt != "":
		return stored, fmt.Errorf("%w: %s", event.ErrCorrupt, w.runner.describeDoubt(p, point))
	case point.isStored:
		return stored, nil
	case point.warning != "":
		w.log.Warn(point.warning, "stored", stored.Next, "next", point.next)
	}

	return moveCheckpoint(ctx, w.session, p, point)
}

func (r *Runner) describeDoubt(p readmodel.Partition, point resumePoint) string {
	return fmt.Sprintf("%s, so it is not known which events of %s the subscriber has handled; pause it, and decide "+
		"with `cqrsflow consumer seek %s --to start|end|TIME`", point.doubt, p, r.cfg.Name)
}

// findResumePoint compares the checkpoint of a session with the state in the consumer group. It changes nothing.
func (r *Runner) findResumePoint(
	ctx context.Context, session Session, p readmodel.Partition, log logRange,
) (resumePoint, error) {
	stored, found := session.Checkpoint()
	committed, err := r.kafka.committed(ctx, r.cfg.group(), p)
	if err != nil {
		return resumePoint{}, err
	}

	state, hasState := topology.ParseSubscriberState(committed.Metadata)
	if !hasState && !found {
		state.Checkpoint = committed.At // an operator may have set the offset with Kafka's tools
	}

	state.Checkpoint = min(state.Checkpoint, committed.At) // a recovery lowers only the offset
	isCurrentLog := found && stored.TopicID == p.TopicID
	point := resumePoint{next: stored.Next, seek: stored.Seek, isStored: true}

	// A seek takes effect when the consumer group has it. PostgreSQL lacks it after an interruption or a failover.
	lacksSeek := state.Seek.Number > stored.Seek.Number
	if lacksSeek {
		point = resumePoint{next: state.Seek.To, seek: state.Seek, warning: "continuing where a seek has said"}
		if !found {
			point.next = log.start
		}
	}

	// A seek keeps the earlier dead letters, so these may be lost with the progress before it.
	hasLostKeptEvents := isCurrentLog && lacksSeek && state.DeadLetters > 0 && state.FirstDeadLetter < state.Seek.To &&
		stored.Next < min(state.Seek.From, state.Seek.To)
	hasLostProgress := !found || point.next < state.Checkpoint || hasLostKeptEvents
	switch {
	case found && !isCurrentLog && log.recoveredAt == 0:
		return resumePoint{next: stored.Next, isStored: true}, nil // checkForDataLoss reports the other topic
	case isCurrentLog && committed.At < 0:
		err := r.withoutOffset(ctx, p, &point)
		return point, err
	case isCurrentLog && (state.Copied || !hasLostProgress):
		return point, nil
	case state.Checkpoint > log.end:
		reason := fmt.Sprintf("it had been read up to %d, but ends at %d", state.Checkpoint, log.end)
		return point, r.dataLossError(p, reason)
	}

	point.isStored = false
	switch {
	case state.Copied:
		point.firstValid = log.end
		point.next = log.start
		err = r.markDoubt(ctx, p, &point, state.Checkpoint, "the log was copied by a mirror")
	case !found && committed.At < 0:
		err = r.withoutProgress(ctx, p, &point, log)
	case hasLostKeptEvents:
		point.firstValid = state.FirstDeadLetter
		point.next = max(stored.Next, state.FirstDeadLetter)
		err = r.markDoubt(ctx, p, &point, max(state.Checkpoint, state.Seek.To),
			"PostgreSQL has lost a seek, and dead letters or waiting events from before it")
	case hasLostProgress:
		point.next = max(point.next, log.start)
		err = r.afterLostProgress(ctx, p, &point, session.(OnceSession), state)
	default:
		err = r.afterRecovery(ctx, p, &point, log, state, hasState)
	}

	return point, err
}

// withoutProgress completes the point of a partition that has neither a checkpoint nor a committed offset.
func (r *Runner) withoutProgress(ctx context.Context, p readmodel.Partition, point *resumePoint, log logRange) error {
	unplacedAt, err := r.cfg.UnplacedAt(ctx)
	if err != nil {
		return err
	}

	point.next = log.start
	if !unplacedAt.IsZero() {
		point.firstValid = log.end
		return r.markDoubt(ctx, p, point, log.end, "PostgreSQL was lost, and Kafka has no offsets of its group")
	}

	// This checkpoint is stored at once, so that no event is missed if the process ends before the first event.
	if r.cfg.FromEnd && !slices.Contains(r.cfg.NewLogs, p.Aggregate) {
		point.next = log.end
	}

	return nil
}

// withoutOffset completes the point of a partition that has a checkpoint, but no committed offset. Nothing then shows
// whether the checkpoint of a restored database is outdated.
func (r *Runner) withoutOffset(ctx context.Context, p readmodel.Partition, point *resumePoint) error {
	unplacedAt, err := r.cfg.UnplacedAt(ctx)
	if err != nil || unplacedAt.IsZero() {
		return err
	}

	firstLater, err := partitionlog.Since(ctx, r.kafka.adm, p.Number, unplacedAt.UnixMilli(), p.Topic)
	if err != nil || point.next >= firstLater[p.Topic] {
		return err
	}

	point.isStored = false
	return r.markDoubt(ctx, p, point, firstLater[p.Topic],
		"PostgreSQL was restored to an earlier time, and Kafka has no offsets of its group")
}

// afterRecovery completes a point whose stored checkpoint refers to the log as it was before a loss. hasState is false
// if the recovery has left no committed offset.
func (r *Runner) afterRecovery(
	ctx context.Context, p readmodel.Partition, point *resumePoint, log logRange, state topology.SubscriberState,
	hasState bool,
) error {
	// The records that were written after the recovery are new, although they may have the offsets of lost ones.
	since, err := partitionlog.Since(ctx, r.kafka.adm, p.Number, log.recoveredAt, p.Topic)
	firstNew := since[p.Topic]

	point.warning = "the log was recovered after a loss; continuing with the later records"
	point.seek.From = min(point.seek.From, firstNew)
	point.next = min(point.next, firstNew)
	if hasState {
		point.next = state.Checkpoint
	}

	return err
}

// afterLostProgress completes a point if the store has lost the progress from point.next on. The consumer group has
// that progress, except for the dead letters.
func (r *Runner) afterLostProgress(
	ctx context.Context, p readmodel.Partition, point *resumePoint, session OnceSession, state topology.SubscriberState,
) error {
	unhandled, err := session.Unhandled(ctx)
	if err != nil {
		return err
	}

	// A redo may have come back with the older state. The later events, such as an erasure, must then follow it again.
	if unhandled.HasRedo {
		state.AddDeadLetter(unhandled.Waiting[0])
	}

	_, hasCheckpoint := session.Checkpoint()
	end := max(point.next, state.Checkpoint)
	if state.DeadLetters == 0 {
		point.warning = "the stored checkpoint is missing or outdated; continuing at the consumer group's offset, so " +
			"that no event is repeated or skipped"
		point.next = end
		point.firstValid = end
		return nil
	}

	point.firstValid = state.FirstDeadLetter
	point.next = min(max(point.next, state.FirstDeadLetter), end) // After a seek, dead letters can be beyond end.
	isRecent, err := IsRecentOffset(ctx, r.client, p.Topic, p.Number, point.next)
	if err != nil {
		return err
	}

	if hasCheckpoint && isRecent {
		point.warning = "PostgreSQL has lost recent progress, which may have included dead letters; handling these " +
			"events again"
		return nil
	}

	reason := fmt.Sprintf("PostgreSQL was lost or restored to an earlier time, and a partition had %d dead letters "+
		"or waiting events", state.DeadLetters)
	return r.markDoubt(ctx, p, point, max(end, state.FirstDeadLetter+1), reason)
}

// IsRecentOffset reports whether a subscriber may handle the events from an offset on again without an operator.
func IsRecentOffset(
	ctx context.Context, client *kgo.Client, topic string, partition int32, offset int64,
) (bool, error) {
	ends, err := partitionlog.Ends(ctx, kadm.NewClient(client), partition, topic)
	if err != nil {
		return false, err
	}

	span := partitionlog.Span{Topic: topic, Partition: partition, From: offset, To: ends[topic]}
	first, found, err := seek.FirstEvent(ctx, client, span)
	return !found || time.Since(first.Recorded) <= maxRepeatAge, err
}

// markDoubt records that the events from point.next up to end may or may not have been handled. If the sink wants none
// of them, the point moves to end instead.
func (r *Runner) markDoubt(
	ctx context.Context, p readmodel.Partition, point *resumePoint, end int64, reason string,
) error {
	span := partitionlog.Span{Topic: p.Topic, Partition: p.Number, From: point.next, To: end}
	wantsAny, err := partitionlog.Find(ctx, r.client, span, newReader(&r.cfg, p).wantsRecord)
	if !wantsAny {
		point.next = end
		return err
	}

	point.doubt = reason
	point.doubtEnd = end
	return nil
}

// moveCheckpoint stores the checkpoint of a resumePoint, and removes the dead letters and waiting events that do not
// fit it.
func moveCheckpoint(
	ctx context.Context, session Session, p readmodel.Partition, to resumePoint,
) (readmodel.Checkpoint, error) {
	from, _ := session.Checkpoint()
	batch := readmodel.Batch{
		Partition:  p,
		From:       from,
		To:         readmodel.Checkpoint{TopicID: p.TopicID, Next: to.next, CommandOffset: noCommand, Seek: to.seek},
		FirstValid: &to.firstValid,
	}
	if err := session.Apply(ctx, &batch); err != nil {
		return from, fmt.Errorf("continue %s at %d: %w", p, to.next, err)
	}

	return batch.To, nil
}

// backlog returns the jobs of the worker's session.
func (w *worker) backlog() Backlog {
	if session, ok := w.session.(OnceSession); ok {
		return session.Backlog()
	}

	return Backlog{}
}

// markProgress marks an offset to be committed to the consumer group.
func (w *worker) markProgress(next int64) {
	if w.runner.cfg.Once {
		backlog := w.backlog()
		state := topology.SubscriberState{
			Checkpoint:      w.checkpoint.Next,
			DeadLetters:     backlog.Total(),
			FirstDeadLetter: backlog.First,
			Seek:            w.checkpoint.Seek,
		}
		w.runner.commits.setMetadata(w.partition, state.Metadata())
		w.mu.Lock()
		w.mu.status.Backlog = backlog
		w.mu.Unlock()
	}

	w.runner.commits.mark(w.partition, next)
}

// markLastBacklog closes a OnceSession that is given up, which finishes its calls. The consumer group then counts only
// the remaining jobs, so that a later loss of PostgreSQL causes no needless doubt.
func (w *worker) markLastBacklog() {
	isGraceful := w.serving.Err() != nil && w.ctx.Err() == nil
	if w.runner.cfg.Once && isGraceful && w.session.Close() == nil {
		w.markProgress(w.position.Next)
		w.session = nil
	}
}
