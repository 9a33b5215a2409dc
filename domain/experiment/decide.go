package experiment

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// Decide returns the events that a command causes, or a rejection with one of the codes of this package. The command
// must satisfy the rules of its schema.
func Decide(cmd decider.Command[proto.Message], s *experimentv1.ExperimentState) ([]proto.Message, error) {
	now, id := timestamppb.New(cmd.RecordedTime), cmd.Stream
	if c, ok := cmd.Body.(*experimentv1.DefineExperiment); ok {
		if s.GetStatus() == running || s.GetStatus() == stopped {
			return nil, alreadyStarted(id, s)
		}
		if err := check(c.GetPlan()); err != nil {
			return nil, err
		}
		return one(&experimentv1.ExperimentDefined{Plan: proto.CloneOf(c.GetPlan()), DefinedAt: now})
	}
	if s.GetStatus() == absent {
		return nil, event.Reject(CodeNotFound, "there is no experiment %s", id)
	}
	switch c := cmd.Body.(type) {
	case *experimentv1.StartExperiment:
		if s.GetStatus() != defined {
			return nil, alreadyStarted(id, s)
		}
		return one(&experimentv1.ExperimentStarted{StartedAt: now})
	case *experimentv1.WidenExperiment:
		if s.GetStatus() != running {
			return nil, notRunning(id, s)
		}
		covered := int32(Parts)
		if s.GetPlan().Coverage != nil {
			covered = s.GetPlan().GetCoverage()
		}
		if c.GetCoverage() <= covered { // units that have seen a variant must not lose it
			return nil, event.Reject(CodeNotWider, "experiment %s already covers %d of %d units; to cover fewer, stop it and define another one", id, covered, Parts)
		}
		return one(&experimentv1.ExperimentWidened{Coverage: c.GetCoverage()})
	case *experimentv1.StopExperiment:
		if s.GetStatus() != running {
			return nil, notRunning(id, s)
		}
		return one(&experimentv1.ExperimentStopped{Reason: c.GetReason(), StoppedAt: now})
	case *experimentv1.RecordOutcome:
		if s.GetStatus() == defined {
			return nil, notRunning(id, s)
		}
		for _, m := range metrics(s.GetPlan()) {
			if m.GetName() == c.GetMetric() && m.GetEvent() == "" {
				return one(&experimentv1.OutcomeRecorded{Unit: c.GetUnit(), Metric: c.GetMetric(), Value: c.GetValue()})
			}
		}
		return nil, event.Reject(CodeMetricUnknown, "the plan of experiment %s has no metric %q that outcomes can be posted for", id, c.GetMetric())
	}
	return nil, fmt.Errorf("%w: experiments do not handle %T", event.ErrUnknownType, cmd.Body)
}

func alreadyStarted(id event.StreamID, s *experimentv1.ExperimentState) error {
	return event.Reject(CodeStarted, "experiment %s is %s, so its plan cannot change; define another experiment", id, word(s.GetStatus()))
}

func notRunning(id event.StreamID, s *experimentv1.ExperimentState) error {
	return event.Reject(CodeNotRunning, "experiment %s is not running; it is %s", id, word(s.GetStatus()))
}

func one(e proto.Message) ([]proto.Message, error) { return []proto.Message{e}, nil }

// check returns a rejection if the fields of a plan contradict each other. The schema has already checked each field
// on its own.
func check(p *experimentv1.Plan) error {
	if p.GetControl() == p.GetCandidate() {
		return event.Reject(CodePlanInvalid, "plan.candidate is %q, like plan.control; compare two different variants", p.GetCandidate())
	}
	names := map[string]bool{}
	for _, m := range metrics(p) {
		if names[m.GetName()] {
			return event.Reject(CodePlanInvalid, "two metrics are called %q; each needs its own name", m.GetName())
		}
		names[m.GetName()] = true
		if m.GetEvent() == "" && m.GetField() != "" {
			return event.Reject(CodePlanInvalid, "metric %s: field is %q, but event is empty", m.GetName(), m.GetField())
		}
	}
	return nil
}

// metrics returns the primary metric, followed by the guardrails.
func metrics(p *experimentv1.Plan) []*experimentv1.Metric {
	return append([]*experimentv1.Metric{p.GetPrimary()}, p.GetGuardrails()...)
}
