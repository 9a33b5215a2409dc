package consumeradmin

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/topology"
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

	planned := seek.Request{All: request.All, SendMissing: request.SendMissing}
	if planned.To, err = seek.ParseTarget(request.To, a.Now()); err != nil {
		return seek.Plan{}, err
	}

	if consumer.Kind() != contract.Outbound {
		if planned.KnownSince, err = a.knownSince(ctx); err != nil {
			return seek.Plan{}, err
		}
	}

	// The plan comes first, so that a consumer that cannot be moved is not paused in vain.
	plan, err := consumer.Seek(ctx, planned)
	if err != nil || !request.Yes {
		a.explain(&plan, planned)
		return plan, err
	}

	if plan.Old > request.MaxDeadLetters {
		return seek.Plan{}, fmt.Errorf("%w: nothing was changed: %s; choose a later time, or confirm with "+
			"--max-dead-letters %d (in the API, maxDeadLetters)",
			event.ErrInvalid, describeOld(plan, planned), plan.Old)
	}

	if err := a.requireStopped(ctx, request.Consumer); err != nil {
		return seek.Plan{}, err
	}

	planned.Execute = true
	plan, err = consumer.Seek(ctx, planned)
	a.explain(&plan, planned)
	if plan.Executed {
		a.Log.Warn("an operator has moved a consumer", "consumer", request.Consumer, "to", request.To,
			"partitions", len(plan.Moves), "repeats", plan.Repeats, "skips", plan.Skips,
			"sendMissing", request.SendMissing)
	}

	return plan, err
}

// knownSince returns seek.Request.KnownSince for a consumer that can send commands.
func (a *Admin) knownSince(ctx context.Context) (time.Time, error) {
	if a.Client == nil {
		return time.Time{}, errNoKafka
	}

	recoveries, err := topology.ReadRecoveries(ctx, a.Client, a.Prefix)
	since := a.Now().Add(-a.DeduplicationAge)
	for _, log := range a.Logs {
		for _, recovery := range recoveries {
			if restored := recovery.OutcomesSince(topology.TopicsOf(a.Prefix, log).Outcomes); restored.After(since) {
				since = restored
			}
		}
	}

	return since, err
}

// explain adds the notes that all kinds of consumers share.
func (a *Admin) explain(plan *seek.Plan, request seek.Request) {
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

	sendsCommands := !request.KnownSince.IsZero()
	if plan.Repeats == 0 || !sendsCommands {
		return
	}

	const held = "A repeated command has no second effect. A command that differs or has failed before is held: it " +
		"becomes a dead letter, which only `dead-letters apply` sends. "
	if request.SendMissing {
		plan.Note(held + "Commands that were never sent to their stream take effect now.")
		plan.Note("Warning: if a release has changed the stream to which a command goes, the command takes effect in " +
			"the new stream, and its effect in the old stream remains, so both are paid or changed. Without " +
			"--send-missing, such commands are held.")
	} else {
		plan.Note(held + "Commands that were never sent are held, too, unless you add --send-missing.")
	}

	if plan.Old > 0 && request.Execute {
		plan.Note("Warning: %s.", describeOld(*plan, request))
	} else if plan.Old > 0 {
		plan.Note("Warning: %s. Confirm that with --max-dead-letters %d.", describeOld(*plan, request), plan.Old)
	}
}

func describeOld(plan seek.Plan, request seek.Request) string {
	return fmt.Sprintf("up to %d of the repeated events or records are from before %s, the beginning of the "+
		"deduplication window or the last restore, so each of them can cause a dead letter for each of its commands",
		plan.Old, request.KnownSince.UTC().Format(time.RFC3339))
}
