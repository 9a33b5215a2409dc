package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

var errNoKafka = fmt.Errorf("%w: this process does not use Kafka; use a process with the role api", event.ErrNotFound)

// List returns the status of the selected consumers. A list of all consumers includes the removed ones. Unless a stream
// is selected, a server that fails or hangs causes no error: the result says what is unknown.
func (a *Admin) List(ctx context.Context, request operator.ListRequest) (list operator.ConsumerList, err error) {
	if request.Stream != "" {
		list.Items, err = a.listForStream(ctx, request.Aggregate, request.Stream)
		return list, err
	}

	name := request.Consumer
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()

	scope := Scope{IsFresh: true, StepTimeout: ListingStepTimeout}
	if name != "" {
		consumer, _, err := a.find(ctx, name)
		if err != nil {
			return list, err
		}

		scope.Consumers = []Consumer{consumer}
	} else {
		removed, err := a.findableRemoved(ctx)
		if err != nil {
			list.Unknown = err.Error()
		}

		scope.Consumers = slices.Concat(a.Consumers, removed)
	}

	m, err := a.Measure(ctx, scope)
	if err != nil {
		return list, err
	}

	list.Items = m.Statuses(ctx)
	return list, nil
}

// certainStatus returns the status on which a change of a consumer relies. It fails unless the state and the numbers of
// the jobs are known.
func (a *Admin) certainStatus(ctx context.Context, name string) (operator.ConsumerStatus, error) {
	consumer, _, err := a.find(ctx, name)
	if err != nil {
		return operator.ConsumerStatus{}, err
	}

	m, err := a.Measure(ctx, Scope{Consumers: []Consumer{consumer}, IsFresh: true})
	if err != nil {
		return operator.ConsumerStatus{}, err
	}

	status := m.Statuses(ctx)[0]
	if status.State == operator.StateUnknown || status.DeadLettered == operator.Unknown {
		return status, fmt.Errorf("%w: the status of %s is unknown: %s", event.ErrUnavailable, name, status.Unknown)
	}

	return status, nil
}

// listForStream returns the statuses of the consumers of a log, with the positions at which the paused ones continue in
// the partition of a stream.
func (a *Admin) listForStream(
	ctx context.Context, log string, stream event.StreamKey,
) ([]operator.ConsumerStatus, error) {
	measurement, err := a.Measure(ctx, Scope{Consumers: a.Consumers})
	if err != nil {
		return nil, err
	}

	if err := measurement.checkComplete(); err != nil { // A missing consumer would seem to have finished its work.
		return nil, err
	}

	statuses := measurement.Statuses(ctx)
	isLog := func(input operator.ConsumerOf) bool { return input.Aggregate == log }
	statuses = slices.DeleteFunc(statuses, func(status operator.ConsumerStatus) bool {
		return !slices.ContainsFunc(status.Reads, isLog)
	})
	return statuses, measurement.SetFirstUnread(ctx, statuses, log, stream)
}

// Pause records that a consumer must not run. All processes stop the consumer soon afterwards. It needs only Kafka.
// A consumer that an operator has paused already keeps its pause. That of an import becomes the operator's.
func (a *Admin) Pause(ctx context.Context, request operator.PauseRequest) (operator.Changed, error) {
	result := operator.Changed{Consumer: request.Consumer}
	pause, isPaused, err := a.pauseOf(ctx, request.Consumer)
	if err != nil {
		return result, err
	}

	if !slices.Contains(a.Names, request.Consumer) {
		// During a rolling update, a process of another release may run a consumer that this release lacks.
		if _, _, err := a.find(ctx, request.Consumer); err != nil {
			return result, err
		}
	}

	action := jobs.Action{Verb: "consumer pause", Consumer: request.Consumer, Reason: request.Reason}
	if err := a.Record(ctx, action); err != nil {
		return result, err
	}

	// After an interrupted resume or a restore, a pause can be recorded as ended. It permits no drops, so it is
	// renewed.
	ledger, err := a.ledger(ctx)
	isOperators := isPaused && !pause.Automatic && !pause.ByImport
	if err != nil || (isOperators && !ledger.IsResumed(request.Consumer, pause.Since)) {
		return result, err
	}

	pause = operator.Pause{
		Since:  time.Now().UTC().Truncate(time.Millisecond),
		By:     jobs.AuthorOf(ctx).String(),
		Reason: request.Reason,
		Loss:   pause.Loss,
	}
	if err := a.States.Pause(ctx, request.Consumer, pause); err != nil {
		return result, err
	}

	a.Changed(ctx)
	return result, nil
}

// Resume removes the pause of a consumer. It does nothing if the consumer is not paused. After a loss, and during
// an import, it needs request.Yes. Without that, the error says what may repeat.
func (a *Admin) Resume(ctx context.Context, request operator.ResumeRequest) (operator.Changed, error) {
	result := operator.Changed{Consumer: request.Consumer}
	pause, isPaused, err := a.pauseOf(ctx, request.Consumer)
	if err == nil && !isPaused && !slices.Contains(a.Names, request.Consumer) {
		_, _, err = a.find(ctx, request.Consumer)
	}
	if err != nil || !isPaused {
		return result, err
	}

	if (pause.Loss != "" || pause.ByImport) && !request.Yes {
		status, err := a.certainStatus(ctx, request.Consumer)
		if err != nil {
			return result, err
		}

		return result, fmt.Errorf("%w: %s To confirm that, add --yes (in the API, yes=true)",
			event.ErrInvalid, status.MayRepeat)
	}

	action := jobs.Action{Verb: jobs.Resume, Consumer: request.Consumer}
	if _, err := a.append(ctx, jobs.Operation{Action: action, PausedSince: pause.Since}); err != nil {
		return result, err
	}

	if err := a.applyDrops(ctx, request.Consumer); err != nil {
		return result, err
	}

	if err := a.States.Resume(ctx, request.Consumer); err != nil {
		return result, err
	}

	a.Changed(ctx)
	return result, nil
}

// repetitions says what the consumers of each kind may repeat after a loss.
var repetitions = map[consumerinfo.Kind]string{
	consumerinfo.Subscriber: "It may repeat the calls to other systems that it made before the loss. `jobs list` " +
		"shows the waiting and the dropped jobs; drop those that must not be repeated. A backup or a copy of the log " +
		"lacks the later drops. If PostgreSQL has lost jobs, the subscriber also needs a `consumer seek`.",
	consumerinfo.Reactor: "It may send commands again whose events were lost, or that were rejected or dropped. " +
		"Their new events are new inputs for all consumers.",
	consumerinfo.Outbound: "It may publish records again, and an event that is recorded again gets a new ID.",
	consumerinfo.Inbound: "It may read records again whose events were lost, or that were rejected. Their new events " +
		"are new inputs for all consumers. A backup or a copy of the log lacks the later drops.",
	consumerinfo.Deadline: "It sends the commands of all streams that are due, also if their events or the events " +
		"that ended the deadline were lost.",
}

// describeRepetitions returns the value of MayRepeat for a status.
func describeRepetitions(status operator.ConsumerStatus) string {
	switch {
	case status.Pause != nil && status.Pause.Loss == "" && status.Pause.ByImport:
		return "An import has paused the deadline " + status.Name + ". A resume fires at once all that is overdue, " +
			"also if rows that would prevent it have not been imported yet. Complete the import instead, with " +
			"--overdue fire."
	case status.Pause == nil || status.Pause.Loss == "":
		return ""
	}

	kind := consumerinfo.Kind(status.Kind)
	return fmt.Sprintf("The %s %s is paused, because %s. Lag: %s; waiting: %s; dead letters: %s. %s",
		kind.Noun(), status.Name, status.Pause.Loss, operator.FormatCount(status.Lag),
		operator.FormatCount(status.Waiting), operator.FormatCount(status.DeadLettered), repetitions[kind])
}

func (a *Admin) pauseOf(ctx context.Context, name string) (_ operator.Pause, isPaused bool, err error) {
	if a.States == nil {
		return operator.Pause{}, false, errNoKafka
	}

	state, err := a.States.Read(ctx)
	if err != nil {
		return operator.Pause{}, false, err
	}

	pause, isPaused := state.Pauses[name]
	return pause, isPaused, nil
}

// requireStopped returns an error unless a consumer is paused, and no process runs it any more.
func (a *Admin) requireStopped(ctx context.Context, name string) error {
	status, err := a.certainStatus(ctx, name)
	switch {
	case err != nil:
		return err
	case status.Pause == nil:
		return fmt.Errorf("%w: %[2]s is not paused, so nothing was changed; run `cqrsflow consumer pause %[2]s` first",
			event.ErrInvalid, name)
	case status.Running:
		return seek.ErrStillRunning
	}

	return nil
}

// Forget deletes the progress, the dead letters and the pause of a consumer that was removed from the program.
// Without request.Yes, it changes nothing, and the error says what would be deleted.
func (a *Admin) Forget(ctx context.Context, request operator.ForgetRequest) (operator.Changed, error) {
	result := operator.Changed{Consumer: request.Consumer}
	consumer, isRemoved, err := a.find(ctx, request.Consumer)
	if err != nil {
		return result, err
	}
	if !isRemoved {
		return result, fmt.Errorf("%w: %s is in the program; only a removed consumer can be forgotten",
			event.ErrInvalid, request.Consumer)
	}

	status, err := a.certainStatus(ctx, request.Consumer)
	if err != nil {
		return result, err
	}
	if status.Running {
		return result, fmt.Errorf("%w: a process of another release still runs %s; stop it first",
			event.ErrInvalid, request.Consumer)
	}
	if !request.Yes {
		return result, fmt.Errorf("%w: this deletes the progress of %s, its dead letters (%d) and what waits for it "+
			"(%d); after a rollback, it would begin like a new consumer, and could repeat all its effects; to "+
			"confirm, add --yes (in the API, yes=true)",
			event.ErrInvalid, request.Consumer, status.DeadLettered, status.Waiting)
	}

	if err := a.Record(ctx, jobs.Action{Verb: "consumer forget", Consumer: request.Consumer}); err != nil {
		return result, err
	}

	// The groups come first, because the consumer is not found any more after Forget.
	for _, group := range consumer.RetainedGroups() {
		response, err := a.Kafka.DeleteGroups(ctx, group.ID)
		if err := errors.Join(err, response.Error()); groupUnavailable(err) {
			a.Log.Warn("cannot delete a consumer group; Kafka deletes it after a while",
				"group", group.ID, "error", err)
		}
	}

	if err := consumer.Forget(ctx); err != nil {
		return result, err
	}

	if status.Pause == nil {
		return result, nil
	}

	return result, a.States.Resume(ctx, request.Consumer)
}
