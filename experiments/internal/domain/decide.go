package domain

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

func define(
	cmd decider.Command,
	s *experimentv1.ExperimentState,
	c *experimentv1.DefineExperiment,
) (decider.Events, error) {
	if s.GetStatus() == running || s.GetStatus() == stopped {
		return nil, wrongStatus(cmd.Stream, s, CodeStarted)
	}

	if err := check(c.GetPlan()); err != nil {
		return nil, err
	}

	return one(&experimentv1.ExperimentDefined{Plan: c.GetPlan(), DefinedAt: timestamppb.New(cmd.RecordedTime)})
}

func start(
	cmd decider.Command,
	s *experimentv1.ExperimentState,
	_ *experimentv1.StartExperiment,
) (decider.Events, error) {
	if s.GetStatus() != defined {
		return nil, wrongStatus(cmd.Stream, s, CodeStarted)
	}

	return one(&experimentv1.ExperimentStarted{StartedAt: timestamppb.New(cmd.RecordedTime)})
}

func widen(
	cmd decider.Command,
	s *experimentv1.ExperimentState,
	c *experimentv1.WidenExperiment,
) (decider.Events, error) {
	if s.GetStatus() != running {
		return nil, wrongStatus(cmd.Stream, s, CodeNotRunning)
	}

	covered := int32(Parts)
	if s.GetPlan().Coverage != nil {
		covered = s.GetPlan().GetCoverage()
	}

	if c.GetCoverage() <= covered { // units that have seen a variant must not lose it
		return nil, event.Reject(CodeNotWider,
			"experiment %s already covers %d of %d units; to cover fewer, stop it and define another one",
			cmd.Stream, covered, Parts)
	}

	return one(&experimentv1.ExperimentWidened{Coverage: c.GetCoverage()})
}

func stop(
	cmd decider.Command,
	s *experimentv1.ExperimentState,
	c *experimentv1.StopExperiment,
) (decider.Events, error) {
	if s.GetStatus() != running {
		return nil, wrongStatus(cmd.Stream, s, CodeNotRunning)
	}

	return one(&experimentv1.ExperimentStopped{Reason: c.GetReason(), StoppedAt: timestamppb.New(cmd.RecordedTime)})
}

func record(
	cmd decider.Command,
	s *experimentv1.ExperimentState,
	c *experimentv1.RecordOutcome,
) (decider.Events, error) {
	if s.GetStatus() == absent || s.GetStatus() == defined {
		return nil, wrongStatus(cmd.Stream, s, CodeNotRunning)
	}

	for _, m := range metrics(s.GetPlan()) {
		if m.GetName() == c.GetMetric() && m.GetEvent() == "" {
			return one(&experimentv1.OutcomeRecorded{Unit: c.GetUnit(), Metric: c.GetMetric(), Value: c.GetValue()})
		}
	}

	return nil, event.Reject(CodeMetricUnknown,
		"the plan of experiment %s has no metric %q that outcomes can be posted for", cmd.Stream, c.GetMetric())
}

// wrongStatus rejects a command with CodeStarted or CodeNotRunning, unless there is no such experiment.
func wrongStatus(id event.StreamID, s *experimentv1.ExperimentState, code string) error {
	switch {
	case s.GetStatus() == absent:
		return event.Reject(CodeNotFound, "there is no experiment %s", id)
	case code == CodeStarted:
		return event.Reject(code, "experiment %s is %s, so its plan cannot change; define another experiment",
			id, word(s.GetStatus()))
	}

	return event.Reject(code, "experiment %s is not running; it is %s", id, word(s.GetStatus()))
}

func one(e proto.Message) (decider.Events, error) { return decider.Events{e}, nil }

// check returns a rejection if the fields of a plan contradict each other. The schema has already checked each field
// on its own.
func check(p *experimentv1.Plan) error {
	if p.GetControl() == p.GetCandidate() {
		return event.Reject(CodePlanInvalid,
			"plan.candidate is %q, like plan.control; compare two different variants", p.GetCandidate())
	}

	names := map[string]bool{}
	for _, m := range metrics(p) {
		if names[m.GetName()] {
			return event.Reject(CodePlanInvalid, "two metrics are called %q; each needs its own name", m.GetName())
		}

		names[m.GetName()] = true
		if m.GetEvent() == "" && m.GetField() != "" {
			return event.Reject(CodePlanInvalid, "metric %s: field is %q, but event is empty",
				m.GetName(), m.GetField())
		}
	}

	return nil
}

// metrics returns the primary metric, followed by the guardrails.
func metrics(p *experimentv1.Plan) []*experimentv1.Metric {
	return append([]*experimentv1.Metric{p.GetPrimary()}, p.GetGuardrails()...)
}
