package consumeradmin

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
)

// Seek returns the plan for moving a consumer. If request.Yes is set, it also executes the plan, which needs a pause.
func (a *Admin) Seek(ctx context.Context, request pipelineapi.SeekRequest) (seek.Plan, error) {
	consumer, isRemoved, err := a.find(ctx, request.Consumer)
	if err != nil {
		return seek.Plan{}, err
	}

	if isRemoved {
		return seek.Plan{}, fmt.Errorf("%w: %s has been removed from the program", event.ErrInvalid, request.Consumer)
	}

	planned := seek.Request{All: request.All}
	if planned.To, err = seek.ParseTarget(request.To, a.Now()); err != nil {
		return seek.Plan{}, err
	}

	// The plan comes first, so that a consumer that cannot be moved is not paused in vain.
	plan, err := consumer.Seek(ctx, planned)
	if err == nil && request.Yes {
		err = a.requireStopped(ctx, request.Consumer)
	}
	if err == nil && consumer.Kind() == contract.Reactor {
		plan.Rejected, err = a.findRejected(ctx, request.Consumer, plan)
	}
	if err != nil || !request.Yes {
		a.explain(&plan, planned, consumer.Kind())
		return plan, err
	}

	if plan.Rejected != nil && plan.Rejected.Confirmation != request.RepeatRejected {
		return seek.Plan{}, fmt.Errorf("%w: nothing was changed, because %d rejected commands would be decided again; "+
			"choose a later time, or read their current list without --yes, and give --repeat-rejected (in the API, "+
			"repeatRejected) exactly the value that is printed with it", event.ErrInvalid, plan.Rejected.Count)
	}

	planned.Execute = true
	plan, err = consumer.Seek(ctx, planned)
	a.explain(&plan, planned, consumer.Kind())
	if plan.Executed {
		a.Log.Warn("an operator has moved a consumer", "consumer", request.Consumer, "to", request.To,
			"partitions", len(plan.Moves), "repeats", plan.Repeats, "skips", plan.Skips, "repeatRejected",
			request.RepeatRejected)
	}

	return plan, err
}

// explain adds the notes that all kinds of consumers share.
func (a *Admin) explain(plan *seek.Plan, request seek.Request, kind contract.Kind) {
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

	if plan.Repeats == 0 || kind == contract.Outbound {
		return
	}

	plan.Note("A command that has appended events has no second effect, even if its content has changed. A command " +
		"that was rejected, had no events or was never sent is decided now.")
	plan.Note("Warning: a command is new, and takes effect in addition to the former one, if a release has changed " +
		"its stream or its key, or for a reactor its type or its number. The same applies to the inputs from before " +
		"signatures were enabled, and from before an import or a restore with --tenant or --rename-aggregate.")
	if kind == contract.Reactor {
		plan.Note("The rejected commands from before a restore, and those older than history.rejection_retention, " +
			"are no longer known. They are decided again without being listed.")
	}
	if plan.Rejected != nil {
		plan.Note("Warning: %d rejected commands are decided again, and may now be accepted. Confirm that with "+
			"--repeat-rejected %s.", plan.Rejected.Count, plan.Rejected.Confirmation)
	}
}
