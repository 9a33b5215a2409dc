package reactors

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Only the owner of a partition may change its dead-lettered events. An operator therefore writes requests, which the
// owner carries out (drain.go): a mark to retry a stream, or the drop of an event. A dead-lettered command is sent or
// dropped by the operator's process.

// CheckJobs returns the reasons why ChangeJobs could not retry or drop some of the jobs. It changes nothing.
func (r *Reactor) CheckJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) (map[jobs.ID]string, error) {
	// This comes first, because the decision of a command changes its dead letter.
	refusals := map[jobs.ID]string{}
	if err := r.refuseUndecided(ctx, selected, refusals); err != nil {
		return nil, err
	}

	planned, err := r.planRequest(ctx, verb, selected)
	if err != nil {
		return nil, err
	}

	maps.Copy(refusals, planned.refusals)
	if verb == jobs.Drop || len(planned.commands) == 0 {
		return refusals, nil
	}

	_, failures, err := r.deriveAll(ctx, planned.commands)
	if err != nil {
		return nil, err
	}

	pauseErr := r.checkMaySend(ctx)
	for _, letter := range planned.commands {
		if reason := cmp.Or(pauseErr, failures[letter]); reason != nil {
			refusals[r.commandJob(letter).ID] = reason.Error()
		}
	}

	return refusals, nil
}

// refuseUndecided adds the commands that have been sent again, and that the processor has yet to decide. A drop cannot
// withdraw them, and a further copy could be accepted after a rejection.
func (r *Reactor) refuseUndecided(ctx context.Context, selected []jobs.Job, refusals map[jobs.ID]string) error {
	partitions := map[event.Position]bool{}
	attempts := map[jobs.ID]int{}
	for _, job := range selected {
		if job.Source == jobs.SourceCommands && !job.NeedsReview {
			partitions[partitionOf(job)] = true
			attempts[job.ID] = job.Attempts
		}
	}

	if len(partitions) == 0 {
		return nil
	}

	decided, err := r.readDecided(ctx)
	if err != nil {
		return err
	}

	for partition := range partitions {
		undecided, err := r.readUndecided(ctx, partition, decided[partition])
		if err != nil {
			return err
		}

		for _, command := range undecided {
			id := jobs.NewID(r.cfg.Name, nameOf(command))
			if failures, isSelected := attempts[id]; isSelected && command.Cause.Failures >= failures {
				refusals[id] = "it has been sent again, and may still be accepted; wait until it has been decided"
			}
		}
	}

	return nil
}

// ChangeJobs retries the jobs that still have their revisions, or drops the jobs. A drop also applies to a job that has
// failed again meanwhile, because the drop has been recorded as final. The reactor need not be running.
func (r *Reactor) ChangeJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) error {
	planned, err := r.planRequest(ctx, verb, selected)
	if err != nil {
		return err
	}

	if err := r.write(ctx, planned.records); err != nil {
		return err
	}

	if verb == jobs.Retry {
		err = r.resend(ctx, planned.commands)
	} else {
		err = r.dropCommands(ctx, planned.commands)
	}
	if err != nil {
		return err
	}

	if verb == jobs.Drop && len(planned.done) > 0 {
		return fmt.Errorf("%w: the drop came too late for these jobs, which are done: %v",
			event.ErrInvalid, planned.done)
	}

	return r.awaitPartitionsOf(ctx, selected) // so that the next list shows the change
}

// request is what a verb has to do with some jobs.
type request struct {
	verb jobs.Verb
	// records contains the marks or drops of the events, and commands the dead letters of the commands. Both are in the
	// order in which they must be written.
	records  []*kgo.Record
	commands []record.DeadLetter
	// refusals contains the jobs for which the verb must not be recorded. done contains those of them that are done.
	refusals map[jobs.ID]string
	done     []jobs.ID
}

const changedRefusal = "it has changed since it was listed"

func (r *Reactor) planRequest(ctx context.Context, verb jobs.Verb, selected []jobs.Job) (planned *request, _ error) {
	if err := r.awaitPartitionsOf(ctx, selected); err != nil {
		return nil, err
	}

	err := r.inspect(ctx, func(v *view) { planned = v.plan(verb, selected) })
	return planned, err
}

// awaitPartitionsOf waits for the transactions that can hide changes of some jobs. Open transactions elsewhere do not
// delay a request.
func (r *Reactor) awaitPartitionsOf(ctx context.Context, selected []jobs.Job) error {
	partitions := map[topicPartition]bool{}
	for _, job := range selected {
		partitions[r.deadLetterPartition(partitionOf(job))] = true
		if job.Source == jobs.SourceCommands {
			partitions[r.deadLetterPartition(job.Cause)] = true
		}
	}

	return r.awaitTransactions(ctx, partitions)
}

func partitionOf(job jobs.Job) event.Position {
	return event.Position{Aggregate: job.Log, Partition: job.Partition}
}

func (v *view) plan(verb jobs.Verb, selected []jobs.Job) *request {
	planned := &request{verb: verb, refusals: map[jobs.ID]string{}}
	commands := map[jobs.ID]jobs.Job{}
	causes := map[event.Position]bool{}

	// The drop of a stream's first event starts a retry of the others, so it is written last.
	latestFirst := func(a, b jobs.Job) int { return cmp.Compare(b.Offset, a.Offset) }
	for _, job := range slices.SortedFunc(slices.Values(selected), latestFirst) {
		if job.Source == jobs.SourceEvents {
			v.planEvent(planned, job)
			continue
		}

		commands[job.ID] = job
		causes[job.Cause] = true
	}

	for _, letter := range v.letters.list(func(c record.DeadLetter) bool { return causes[c.Cause.Event] }) {
		current := v.reactor.commandJob(letter)
		if job, isSelected := commands[current.ID]; isSelected {
			v.planCommand(planned, job, letter)
			delete(commands, job.ID)
		}
	}

	for _, job := range commands {
		v.planMissing(planned, job)
	}

	return planned
}

func (v *view) planEvent(planned *request, job jobs.Job) {
	partition := partitionOf(job)
	index := v.indexes[partition]
	ptr, exists := index.at(job.Offset)
	if !exists || ptr.subject(partition).Input != job.Input {
		v.planMissing(planned, job)
		return
	}

	switch {
	case index.dropped.coversEvent(ptr):
		planned.refusals[job.ID] = "it has been dropped"
		return
	case index.revision(ptr) != job.Revision:
		planned.refusals[job.ID] = changedRefusal
	case planned.verb == jobs.Retry && job.State != jobs.Dead:
		planned.refusals[job.ID] = "it is already due"
	}

	destination := v.reactor.deadLetterPartition(partition)
	if planned.verb == jobs.Drop {
		planned.records = append(planned.records, destination.dropEvent(index.reactor, ptr, job.Subject))
	} else if planned.refusals[job.ID] == "" {
		planned.records = append(planned.records, destination.mark(index.reactor, ptr))
	}
}

func (v *view) planCommand(planned *request, job jobs.Job, letter record.DeadLetter) {
	switch {
	case v.reactor.commandJob(letter).Revision != job.Revision:
		planned.refusals[job.ID] = changedRefusal
	case planned.verb == jobs.Retry && v.isDropped(letter):
		planned.refusals[job.ID] = "the same command, or its event, has been dropped"
	}

	if planned.verb == jobs.Drop || planned.refusals[job.ID] == "" {
		planned.commands = append(planned.commands, letter)
	}
}

// planMissing adds a job that no longer has a dead letter.
func (v *view) planMissing(planned *request, job jobs.Job) {
	name := job.Input
	if job.Source == jobs.SourceEvents {
		name = droppedEvent(job.Offset)
	}

	for _, index := range v.indexes {
		if index.dropped[name].Job.Input == job.Input {
			planned.refusals[job.ID] = "it has been dropped"
			return
		}
	}

	planned.refusals[job.ID] = "it is done"
	planned.done = append(planned.done, job.ID)
}

// dropCommands records that commands stay dropped, and then removes their dead letters.
func (r *Reactor) dropCommands(ctx context.Context, commands []record.DeadLetter) error {
	var drops, tombstones []*kgo.Record
	for _, command := range commands {
		drops = append(drops, r.dropCommand(command))
		tombstones = append(tombstones, r.tombstone(command))
	}

	if err := r.write(ctx, drops); err != nil {
		return err
	}

	return r.write(ctx, tombstones)
}

// dropCommand returns the record of a drop. For a command that may be forged, or whose event the reactor no longer
// reads, the record only serves the list of jobs.
func (r *Reactor) dropCommand(command record.DeadLetter) *kgo.Record {
	if !command.Unverified && r.wants[command.Cause.Event.Aggregate] != nil {
		return droppedCommandRecord(r.cfg.Prefix, command)
	}

	subject := commandSubject(command)
	partition := topicPartition{slices.Min(r.deadLetterTopics()), statePartition}
	return partition.drop(droppedKey(r.cfg.Name, subject.Input), droppedValue{Job: subject})
}
