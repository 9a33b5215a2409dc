package subscribers

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// After a restore, a partition can contain events from several partitions of the former system. A subscriber had made
// different progress in each of them, so handled and unread events are now mixed.
//
// A checkpoint at the first unread event would repeat all handled events that follow it. The checkpoint is therefore
// set after the last handled event, and earlier unread events become waiting jobs.

// maxUnreadJobs is how many further unread events of a partition become jobs. The former system may have handled them
// after the backup, and an operator can drop only jobs.
const maxUnreadJobs = 10_000

// resumption implements consumerinfo.Resumption.
type resumption struct {
	*consumerinfo.Progress
	model readmodel.ReadModel
	// backlogs contains the new partitions with events that the subscriber wants or had dropped.
	backlogs map[event.Position]*backlog
}

// eventKey identifies a restored event before its offset is known.
type eventKey struct {
	stream  event.StreamKey
	version event.Version
}

// backlog is the unfinished work in one new partition.
type backlog struct {
	// Plan fills the following fields.

	// unreadRuns contains the first and the last event of each run of unread events that a handled event follows.
	// lastRun is the run after the last handled event, or nil.
	unreadRuns map[eventKey]eventKey
	lastRun    *eventRange
	// unread counts the unread events since the last handled one.
	unread int
	// replay spans the unread events of a replay, or is nil. If the partition has events of several former
	// partitions, other unread events can lie between them. They count as read again, too.
	replay *eventRange
	// stored contains the events that were jobs.
	stored map[eventKey]consumerinfo.Status

	// Locate fills the following fields.

	// endOfRun is the last event of the run that is being read, or the zero value outside of a run.
	endOfRun eventKey
	batch    readmodel.Batch
}

type eventRange struct{ first, last eventKey }

// extend returns the range up to an event. A nil range begins at that event.
func (r *eventRange) extend(last eventKey) *eventRange {
	if r == nil {
		r = &eventRange{first: last}
	}

	r.last = last
	return r
}

func (r *resumption) Plan(e consumerinfo.RestoredEvent) bool {
	status := r.StatusOf(e)
	isWanted := r.Wants(e.Restored.Address().Log(), e.Restored.Type)
	if !isWanted && !status.IsDropped {
		return false
	}

	partition := consumerinfo.PartitionOf(e.Restored.Position())
	b := r.backlogs[partition]
	if b == nil {
		b = &backlog{unreadRuns: map[eventKey]eventKey{}, stored: map[eventKey]consumerinfo.Status{}}
		r.backlogs[partition] = b
	}

	key := eventKey{e.Restored.Key(), e.Restored.Version}
	if status.WasWaiting || status.IsDeadLetter || status.IsDropped {
		b.stored[key] = status
	} else if status.IsReplay && status.IsUnread {
		b.replay = b.replay.extend(key)
	}

	if status.IsUnread && !status.WasWaiting {
		b.lastRun = b.lastRun.extend(key)
		b.unread++
	} else if isWanted {
		b.unread = 0
	}

	if b.unread <= maxUnreadJobs {
		b.endRun()
	}

	return status.IsUnread
}

// endRun puts the checkpoint after the unread events so far.
func (b *backlog) endRun() {
	if b.lastRun != nil {
		b.unreadRuns[b.lastRun.first] = b.lastRun.last
		b.lastRun = nil
	}
}

func (*resumption) Records(consumerinfo.RestoredLog, consumerinfo.RestoredEvent) []*kgo.Record {
	return nil
}

func (r *resumption) Locate(e *event.Envelope) {
	b := r.backlogs[consumerinfo.PartitionOf(e.Position())]
	if b == nil {
		return
	}

	key := eventKey{e.Key(), e.Version}
	if b.replay != nil && key == b.replay.first {
		b.batch.To.Seek.First = e.Offset
	}
	if b.replay != nil && key == b.replay.last {
		b.batch.To.Seek.From = e.Offset + 1
	}
	if last, beginsRun := b.unreadRuns[key]; beginsRun {
		b.endOfRun = last
	}

	status, wasJob := b.stored[key]
	isUnread := b.endOfRun != eventKey{} && r.Wants(e.Address().Log(), e.Type)
	switch {
	case b.lastRun != nil && key == b.lastRun.first:
		b.batch.To.Next = e.Offset
	case wasJob:
		b.batch.Jobs = append(b.batch.Jobs, r.jobOf(e, status))
	case isUnread:
		b.batch.Jobs = append(b.batch.Jobs, r.jobOf(e, consumerinfo.Status{}))
	}

	if key == b.endOfRun {
		b.endOfRun = eventKey{}
	}
}

// jobOf returns the job for a restored event.
func (r *resumption) jobOf(e *event.Envelope, status consumerinfo.Status) jobs.Row {
	subject := jobs.SubjectOf(e)
	subject.Stream = event.StreamKey(strings.Clone(string(subject.Stream))) // It may refer to a whole fetched batch.
	job := jobs.EventRow(r.Name, subject, time.Now())
	job.ReadAgain = status.IsReplay
	switch {
	case status.IsDeadLetter && !status.WasBlocked:
		job.State = jobs.Dead
		job.Attempts = 1
		job.Error = "it was dead-lettered at the time of the backup"
	case status.IsDropped:
		job.State = jobs.Dropped
	}

	return job
}

// Finish replaces the subscriber's checkpoints and jobs. For a new subscriber, it only removes the old ones.
func (r *resumption) Finish(ctx context.Context, log consumerinfo.RestoredLog) ([]*kgo.Record, error) {
	if err := postgres.Migrate(ctx, storeConfig(log.System), r.model); err != nil {
		return nil, err
	}

	return nil, withStore(ctx, log.System, func(store *postgres.Store) error {
		if err := store.Reset(ctx, r.model, consumerinfo.EffectVersion); err != nil || r.IsNew {
			return err
		}

		sink, err := store.Sink(r.model, consumerinfo.EffectVersion)
		if err != nil {
			return err
		}

		// A backup that is taken before the subscriber runs again needs these offsets.
		next := kadm.Offsets{}
		for name := range r.Reads {
			for number := range log.Partitions[name] {
				offset, err := storeBatch(ctx, sink, r.batchOf(log, name, number))
				if err != nil {
					return err
				}

				next.Add(offset)
			}
		}

		return log.CommitOffsets(ctx, r.Group(log.Prefix), next)
	})
}

// batchOf returns the checkpoint, the jobs and the replay of a partition. The checkpoint is at the end of the
// partition if no unread event follows the last handled event.
func (r *resumption) batchOf(log consumerinfo.RestoredLog, name string, number int32) *readmodel.Batch {
	topic := log.Topics(name).Events
	id := log.TopicIDs[topic]
	b := cmp.Or(r.backlogs[event.Position{Aggregate: name, Partition: number}], &backlog{})

	batch := b.batch
	batch.Partition = readmodel.Partition{
		Aggregate: name, Source: readmodel.Events, Topic: topic, Number: number,
		TopicID: id,
	}
	batch.To.TopicID = id
	batch.To.CommandOffset = -1
	if b.lastRun == nil {
		batch.To.Next = log.Ends[topic][number].At
	}
	if b.replay != nil {
		batch.To.Seek.Number = 1
		batch.To.Seek.To = batch.To.Next
	}

	for i, job := range batch.Jobs {
		batch.Jobs[i].ReadAgain = job.ReadAgain || batch.To.Seek.IsReadAgain(job.Offset)
	}

	return &batch
}

// storeBatch stores a batch, and returns the offset that a running subscriber would commit for it.
func storeBatch(ctx context.Context, sink runner.Sink, batch *readmodel.Batch) (kadm.Offset, error) {
	session, err := sink.Open(ctx, batch.Partition)
	if err != nil {
		return kadm.Offset{}, err
	}

	state := topology.SubscriberState{Checkpoint: batch.To.Next, Seek: batch.To.Seek}
	for _, job := range batch.Jobs {
		if job.State != jobs.Dropped {
			state.AddDeadLetter(job.Offset)
		}
	}

	offset := kadm.Offset{
		Topic:     batch.Partition.Topic,
		Partition: batch.Partition.Number,
		At:        batch.To.Next,
		Metadata:  state.Metadata(),
	}
	return offset, errors.Join(session.Apply(ctx, batch), session.Close())
}
