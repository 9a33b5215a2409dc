package reactors

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// EachJob calls visit for the dead-lettered and the dropped events and commands, in any order. The reactor need not be
// running. visit must not use the reactor. Errors wrap event.ErrUnavailable or event.ErrCorrupt.
func (r *Reactor) EachJob(ctx context.Context, visit func(jobs.Job)) error {
	return r.inspect(ctx, func(v *view) {
		for partition, index := range v.indexes {
			index.each(func(ptr pointer, state jobs.State) {
				if state != jobs.Dropped {
					visit(index.eventJob(partition, ptr, state))
				}
			})
			index.eachDrop(partition, visit)
		}

		for _, letter := range v.letters.commands {
			if letter.Unverified || !v.isDropped(letter) {
				visit(r.commandJob(letter))
			}
		}
	})
}

func newJob(reactor string, subject jobs.Subject, state jobs.State, since time.Time) jobs.Job {
	return jobs.Job{
		Ref:      jobs.Ref{ID: jobs.NewID(reactor, subject.Input)},
		Subject:  subject,
		Consumer: reactor,
		State:    state,
		Since:    since.UTC(),
	}
}

// subject describes the event of a pointer in a partition. Its input does not depend on the offset, which a restore
// changes, and which another event can get after a loss.
func (p pointer) subject(partition event.Position) jobs.Subject {
	address := p.Stream.In(partition.Aggregate)
	return jobs.SubjectOf(&event.Envelope{
		Tenant:       address.Tenant,
		Boundary:     address.Boundary,
		Aggregate:    address.Aggregate,
		Stream:       address.Stream,
		Version:      p.version,
		Type:         p.eventType,
		RecordedTime: p.recordedTime,
		Partition:    partition.Partition,
		Offset:       p.Offset,
	})
}

func (d *deadLetterIndex) eventJob(partition event.Position, ptr pointer, state jobs.State) jobs.Job {
	job := newJob(d.reactor, ptr.subject(partition), state, ptr.DeadLetteredAt)
	job.Revision = d.revision(ptr)
	job.Attempts = ptr.Attempts
	job.Error = ptr.Reason
	return job
}

// revision does not depend on the other jobs of the stream, so that a plan can drop them in several batches. It has the
// time, because a restore resets the attempts.
func (d *deadLetterIndex) revision(ptr pointer) string {
	revision := fmt.Sprintf("%x.%d", ptr.DeadLetteredAt.UnixMicro(), ptr.Attempts)
	if d.isMarked(ptr) {
		return revision + ".due"
	}

	return revision
}

func (d *deadLetterIndex) eachDrop(partition event.Position, visit func(jobs.Job)) {
	for _, drop := range d.dropped {
		// After a restore, a dropped event is pending if an attempt had sent commands during the drop.
		ptr, exists := d.at(drop.Job.Offset)
		isPending := exists && !d.dropped.coversEvent(ptr) && ptr.subject(partition).Input == drop.Job.Input
		if isPending || drop.Job.Input == "" {
			continue
		}

		job := newJob(d.reactor, drop.Job, jobs.Dropped, drop.DroppedAt)
		if drop.Command != nil {
			job.Cause = drop.Command.Event
		}

		visit(job)
	}
}

// commandSubject describes a dead-lettered command. Each unverified dead letter is an input of its own, because a
// forger can give it the ID of a real command.
func commandSubject(letter record.DeadLetter) jobs.Subject {
	input := nameOf(letter)
	if letter.Unverified {
		input = fmt.Sprintf("?%d@%d#%s#%s", letter.Offset, letter.DeadLetteredAt.UnixMicro(), letter.Cause.Event, input)
	}

	return jobs.Subject{
		Input:     input,
		Source:    jobs.SourceCommands,
		Log:       letter.Aggregate,
		Stream:    letter.Stream,
		Type:      letter.Command,
		CommandID: letter.CommandID,
		Partition: letter.Partition,
		Offset:    letter.Offset,
	}
}

func (r *Reactor) commandJob(letter record.DeadLetter) jobs.Job {
	job := newJob(r.cfg.Name, commandSubject(letter), r.commandState(letter), letter.DeadLetteredAt)
	job.Revision = fmt.Sprintf("%x.%d.%d", letter.DeadLetteredAt.UnixMicro(), letter.Cause.Failures, letter.Offset)
	job.Cause = letter.Cause.Event
	job.Attempts = letter.Cause.Failures
	job.Error = letter.Command + ": " + letter.Reason
	job.DueAt = r.resendTime(letter)
	job.NeedsReview = letter.Unverified
	job.IsRejection = letter.Rejection != ""
	return job
}

func (r *Reactor) commandState(letter record.DeadLetter) jobs.State {
	if r.resendTime(letter) == nil {
		return jobs.Dead
	}

	return jobs.Waiting
}
