package domain

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// define sets or replaces the plan of an experiment that has not been started.
func define(
	cmd decider.CommandInfo,
	state *experimentv1.ExperimentState,
	body *experimentv1.DefineExperiment,
) (decider.Events, error) {
	if state.GetStatus() == running || state.GetStatus() == stopped {
		return nil, rejectStatus(cmd.Stream, state, CodeStarted)
	}

	if err := checkPlan(body.GetPlan()); err != nil {
		return nil, err
	}

	if hasEnded(body.GetPlan(), cmd.RecordedTime) {
		return nil, rejectPastEnd(body.GetPlan())
	}

	return singleEvent(&experimentv1.ExperimentDefined{
		Plan:      body.GetPlan(),
		DefinedAt: timestamppb.New(cmd.RecordedTime),
	})
}

// start starts an experiment that has been defined.
func start(
	cmd decider.CommandInfo,
	state *experimentv1.ExperimentState,
	_ *experimentv1.StartExperiment,
) (decider.Events, error) {
	if state.GetStatus() != defined {
		return nil, rejectStatus(cmd.Stream, state, CodeStarted)
	}

	if hasEnded(state.GetPlan(), cmd.RecordedTime) {
		return nil, rejectPastEnd(state.GetPlan())
	}

	return singleEvent(&experimentv1.ExperimentStarted{StartedAt: timestamppb.New(cmd.RecordedTime)})
}

// widen raises the coverage of a running experiment, which is the share of units (such as customers) that take part.
func widen(
	cmd decider.CommandInfo,
	state *experimentv1.ExperimentState,
	body *experimentv1.WidenExperiment,
) (decider.Events, error) {
	if state.GetStatus() != running {
		return nil, rejectStatus(cmd.Stream, state, CodeNotRunning)
	}

	covered := int32(Parts)
	if state.GetPlan().Coverage != nil {
		covered = state.GetPlan().GetCoverage()
	}

	if body.GetCoverage() <= covered { // units that have seen a variant must not lose it
		return nil, event.Reject(CodeNotWider,
			"experiment %s already covers %d of %d units; to cover fewer, stop it and define another one",
			cmd.Stream, covered, Parts)
	}

	return singleEvent(&experimentv1.ExperimentWidened{Coverage: body.GetCoverage()})
}

// stop ends a running experiment.
func stop(
	cmd decider.CommandInfo,
	state *experimentv1.ExperimentState,
	body *experimentv1.StopExperiment,
) (decider.Events, error) {
	if state.GetStatus() != running {
		return nil, rejectStatus(cmd.Stream, state, CodeNotRunning)
	}

	return singleEvent(&experimentv1.ExperimentStopped{
		Reason:    body.GetReason(),
		StoppedAt: timestamppb.New(cmd.RecordedTime),
	})
}

// end stops a running experiment at its planned end. It does nothing otherwise, because several processes send the
// command, and their clocks may be ahead of the processor's.
func end(
	cmd decider.CommandInfo,
	state *experimentv1.ExperimentState,
	_ *experimentv1.EndExperiment,
) (decider.Events, error) {
	if state.GetStatus() != running || !hasEnded(state.GetPlan(), cmd.RecordedTime) {
		return nil, nil
	}

	return stop(cmd, state, &experimentv1.StopExperiment{Reason: "The planned end was reached."})
}

// hasEnded reports whether the plan has an end that is not after now.
func hasEnded(plan *experimentv1.Plan, now time.Time) bool {
	return plan.GetEndsAt() != nil && !now.Before(plan.GetEndsAt().AsTime())
}

func rejectPastEnd(plan *experimentv1.Plan) error {
	return event.Reject(CodePlanInvalid, "plan.endsAt is %s, which has passed; define the experiment with a later end",
		plan.GetEndsAt().AsTime().Format(time.RFC3339))
}

// record stores a value that a client has posted for a metric. Only metrics that do not measure an event accept such
// values.
func record(
	cmd decider.CommandInfo,
	state *experimentv1.ExperimentState,
	body *experimentv1.RecordOutcome,
) (decider.Events, error) {
	if state.GetStatus() == absent || state.GetStatus() == defined {
		return nil, rejectStatus(cmd.Stream, state, CodeNotRunning)
	}

	for _, m := range metrics(state.GetPlan()) {
		if m.GetName() == body.GetMetric() && m.GetEvent() == "" {
			return singleEvent(&experimentv1.OutcomeRecorded{
				Unit:   body.GetUnit(),
				Metric: body.GetMetric(),
				Value:  body.GetValue(),
			})
		}
	}

	return nil, event.Reject(CodeMetricUnknown,
		"the plan of experiment %s has no metric %q that outcomes can be posted for", cmd.Stream, body.GetMetric())
}

// rejectStatus returns the rejection of a command that the status of the experiment does not allow. code is CodeStarted
// or CodeNotRunning. If the experiment does not exist, the rejection has CodeNotFound instead.
func rejectStatus(id event.StreamID, state *experimentv1.ExperimentState, code string) error {
	switch {
	case state.GetStatus() == absent:
		return event.Reject(CodeNotFound, "there is no experiment %s", id)
	case code == CodeStarted:
		return event.Reject(code, "experiment %s is %s, so its plan cannot change; define another experiment",
			id, statusName(state.GetStatus()))
	}

	return event.Reject(code, "experiment %s is not running; it is %s", id, statusName(state.GetStatus()))
}

func singleEvent(e proto.Message) (decider.Events, error) { return decider.Events{e}, nil }

// checkPlan returns a rejection if the fields of a plan contradict each other. The schema has already checked each
// field on its own.
func checkPlan(plan *experimentv1.Plan) error {
	if plan.GetControl() == plan.GetCandidate() {
		return event.Reject(CodePlanInvalid,
			"plan.candidate is %q, like plan.control; compare two different variants", plan.GetCandidate())
	}

	names := map[string]bool{}
	for _, metric := range metrics(plan) {
		if names[metric.GetName()] {
			return event.Reject(CodePlanInvalid, "two metrics are called %q; each needs its own name", metric.GetName())
		}

		names[metric.GetName()] = true
		if metric.GetEvent() == "" && metric.GetField() != "" {
			return event.Reject(CodePlanInvalid, "metric %s: field is %q, but event is empty",
				metric.GetName(), metric.GetField())
		}

		if metric.Cap != nil && metric.GetKind() != "mean" {
			return event.Reject(CodePlanInvalid, "metric %s has a cap, but only the kind mean has outliers; remove it",
				metric.GetName())
		}
	}

	return nil
}

// metrics returns the primary metric, followed by the guardrails, which are the metrics that must not get worse.
func metrics(p *experimentv1.Plan) []*experimentv1.Metric {
	return append([]*experimentv1.Metric{p.GetPrimary()}, p.GetGuardrails()...)
}
