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

// Seek returns the plan for moving a consumer. If request.Yes is set, it also executes the plan, which needs a pause.
// With request.Confirm, it fails unless the plan has the same effect as the confirmed one.
func (a *Admin) Seek(ctx context.Context, request operator.SeekRequest) (operator.SeekPlan, error) {
	consumer, isRemoved, err := a.find(ctx, request.Consumer)
	if err != nil {
		return operator.SeekPlan{}, err
	}

	if isRemoved {
		return operator.SeekPlan{}, fmt.Errorf(
			"%w: %s has been removed from the program", event.ErrInvalid, request.Consumer)
	}

	planned := seek.Request{All: request.All}
	if planned.To, err = seek.ParseTarget(request.To, a.Now()); err != nil {
		return operator.SeekPlan{}, err
	}

	// The plan comes first, so that a consumer that cannot be moved is not paused in vain.
	plan, err := planSeek(ctx, consumer, planned)
	if err == nil && request.Yes {
		err = a.requireStopped(ctx, request.Consumer)
	}
	if err == nil && (request.Yes || request.Confirm != "") {
		// The consumer may have advanced until it stopped, and the log may have grown.
		plan, planned.Limits, err = planForExecution(ctx, consumer, planned, plan, request.Confirm)
	}
	if err == nil && consumer.Kind() == consumerinfo.Reactor {
		plan.Rejected, err = a.findRejected(ctx, request.Consumer, plan)
	}
	if err != nil {
		return operator.SeekPlan{}, err
	}

	var deadLetters int
	dead := jobs.Filter{Consumer: request.Consumer, States: []jobs.State{jobs.Dead}}
	if err := a.EachJob(ctx, dead, func(jobs.Job) { deadLetters++ }); err != nil {
		return operator.SeekPlan{}, err
	}

	switch confirmation := seek.Confirmation(plan.Moves); {
	case request.Confirm != "" && request.Confirm != confirmation && !planned.Limits.IsReached(plan.Moves):
		return operator.SeekPlan{}, seek.ErrPlanChanged
	case !request.Yes:
		plan.Confirmation = confirmation
	case request.Confirm != "" && request.Confirm != confirmation: // The request has been repeated.
		plan.Executed = true
		plan.Note("The consumer already had the offsets of this plan, so this request has changed nothing.")
	default:
		plan, err = a.executeSeek(ctx, consumer, request, planned, plan)
	}

	plan.DeadLetters = deadLetters
	a.explain(&plan, planned, consumer.Kind())
	return plan, err
}

// planForExecution plans a seek again. It goes no further than the confirmed plan, if there is one. The limits keep the
// execution from going further than the result. first is an earlier plan for the request.
func planForExecution(
	ctx context.Context, consumer Consumer, request seek.Request, first operator.SeekPlan, confirmation string,
) (plan operator.SeekPlan, _ seek.Limits, err error) {
	if confirmation == "" {
		plan, err = planSeek(ctx, consumer, request)
		return plan, seek.LimitsAt(plan.Moves), err
	}

	if request.Limits, err = seek.LimitsOf(confirmation, first.Moves); err != nil {
		return plan, nil, err
	}

	plan, err = planSeek(ctx, consumer, request)
	if errors.Is(err, event.ErrInvalid) { // The consumer has passed the confirmed offsets.
		err = seek.ErrPlanChanged
	}

	return plan, request.Limits, err
}

// executeSeek records and executes a plan.
func (a *Admin) executeSeek(
	ctx context.Context, consumer Consumer, request operator.SeekRequest, planned seek.Request, plan operator.SeekPlan,
) (operator.SeekPlan, error) {
	if plan.Rejected != nil && plan.Rejected.Confirmation != request.RepeatRejected {
		return operator.SeekPlan{}, fmt.Errorf(
			"%w: nothing was changed, because %d rejected commands would be decided again; "+
				"choose a later time, or read their current list without --yes, and give --repeat-rejected (in the "+
				"API, repeatRejected) exactly the value that is printed with it",
			event.ErrInvalid, plan.Rejected.Count)
	}

	if err := a.Record(ctx, seekAction(request, plan)); err != nil {
		return operator.SeekPlan{}, err
	}

	planned.Execute = true
	return consumer.Seek(ctx, planned)
}

// planSeek returns the plan of a seek. A subscriber or a reactor goes back only where its position was lost, because a
// redo repeats events without repeating all later ones.
func planSeek(ctx context.Context, consumer Consumer, request seek.Request) (operator.SeekPlan, error) {
	plan, err := consumer.Seek(ctx, request)
	if err != nil || !canRedo(consumer.Kind()) {
		return plan, err
	}

	if slices.ContainsFunc(plan.Moves, func(move operator.Move) bool { return move.From != nil && move.Repeats > 0 }) {
		return operator.SeekPlan{}, fmt.Errorf(
			"%w: %[2]s would repeat events, and a seek does that only where a position was "+
				"lost; to repeat selected events, run `cqrsflow jobs redo %[2]s`", event.ErrInvalid, consumer.Name())
	}

	return plan, nil
}

func seekAction(request operator.SeekRequest, plan operator.SeekPlan) jobs.Action {
	details := "--to " + request.To
	if request.All {
		details += " --all"
	}
	if plan.Rejected != nil {
		details += " --repeat-rejected " + plan.Rejected.Confirmation
	}

	details += fmt.Sprintf(" (repeats %d, skips %d)", plan.Repeats, plan.Skips)
	return jobs.Action{Verb: "consumer seek", Consumer: request.Consumer, Details: details}
}

// The limits of permanent IDs, for the plans of a seek and of a redo.
const (
	noteRepeatedCalls = "The handlers are called again, and repeat their calls to other systems. A system that " +
		"recognizes their idempotency keys ignores these calls, even if the data has been corrected."
	noteRepeatedCommands = "A command that has appended events has no second effect, even if its content has " +
		"changed. A command that was rejected, had no events or was never sent is decided now."
	noteNewCommands = "Warning: a command is new, and takes effect in addition to the former one, if a release has " +
		"changed its stream or its key, or for a reactor its type or its number. The same applies to the inputs from " +
		"before signatures were enabled, and from before an import or a restore with --tenant or --rename-aggregate."
	noteUnknownRejections = "Rejected commands that are dead or dropped jobs stay so. Any others are decided again, " +
		"and are not listed if they are from before a restore, or older than history.rejection_retention."
)

// explain adds the notes that all kinds of consumers share.
func (a *Admin) explain(plan *operator.SeekPlan, request seek.Request, kind consumerinfo.Kind) {
	if at := request.To.Time; !at.IsZero() { // This reveals a wrong date or time zone.
		plan.Note("The time is %s, which was %v ago.",
			at.UTC().Format(time.RFC3339), a.Now().Sub(at).Round(time.Second))
	}

	if plan.SkipsWaiting > 0 {
		plan.Note("Warning: %d of the skipped events or records were waiting for a retry.", plan.SkipsWaiting)
	}

	if plan.Dropped > 0 {
		plan.Note("The %d events or records that were dropped stay dropped.", plan.Dropped)
	}

	if plan.Repeats == 0 || kind == consumerinfo.Outbound {
		return
	}

	plan.Note(noteRepeatedCommands)
	plan.Note(noteNewCommands)
	if kind == consumerinfo.Reactor {
		plan.Note(noteUnknownRejections)
	}
	if plan.Rejected != nil {
		plan.Note("Warning: %d rejected commands are decided again, and may now be accepted. Confirm that with "+
			"--repeat-rejected %s.", plan.Rejected.Count, plan.Rejected.Confirmation)
	}
}
