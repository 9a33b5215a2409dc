package domain

import (
	"github.com/cqrsflow/cqrsflow/decider"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// Name is the aggregate type.
const Name = "experiment"

// Parts is the whole of which the coverage is a part.
const Parts = 10_000

// The codes of rejections. They are part of the API, so their meaning never changes.
const (
	// CodeNotFound: the experiment does not exist (all commands but DefineExperiment).
	CodeNotFound = "experiment_not_found"
	// CodeStarted: the experiment has been started, so its plan cannot change, and it cannot start again
	// (DefineExperiment, StartExperiment).
	CodeStarted = "experiment_started"
	// CodeNotWider: the experiment already covers as many units (WidenExperiment).
	CodeNotWider = "coverage_not_raised"
	// CodeNotRunning: the experiment is not running (StopExperiment, WidenExperiment), or has not been started
	// (RecordOutcome).
	CodeNotRunning = "experiment_not_running"
	// CodePlanInvalid: the plan contradicts itself (DefineExperiment).
	CodePlanInvalid = "plan_invalid"
	// CodeMetricUnknown: the plan has no such metric that outcomes can be posted for (RecordOutcome).
	CodeMetricUnknown = "metric_unknown"
)

// Aggregate is the aggregate. Decisions use the recorded time, so that a client cannot choose when an experiment began.
var Aggregate = decider.New[*experimentv1.ExperimentState](Name,
	decider.Handle(define, decider.Example(example)),
	decider.Handle(start),
	decider.Handle(widen, decider.Example(`{"coverage": 5000}`)),
	decider.Handle(stop),
	decider.Handle(record, decider.Named("outcomes")),
	decider.Apply(func(s *experimentv1.ExperimentState, e *experimentv1.ExperimentDefined) {
		s.Status = defined
		s.Plan = e.GetPlan()
		s.DefinedAt = e.GetDefinedAt()
	}),
	decider.Apply(func(s *experimentv1.ExperimentState, e *experimentv1.ExperimentStarted) {
		s.Status, s.StartedAt = running, e.GetStartedAt()
	}),
	decider.Apply(func(s *experimentv1.ExperimentState, e *experimentv1.ExperimentWidened) {
		if s.Plan != nil {
			s.Plan.Coverage = new(e.GetCoverage())
		}
	}),
	decider.Apply(func(s *experimentv1.ExperimentState, e *experimentv1.ExperimentStopped) {
		s.Status = stopped
		s.StopReason = e.GetReason()
		s.StoppedAt = e.GetStoppedAt()
	}),
	decider.Ignore[*experimentv1.OutcomeRecorded](), // only the read model adds them up
	decider.Attributes(func(s *experimentv1.ExperimentState) map[string]any {
		return map[string]any{"status": word(s.GetStatus())}
	}))

type status = experimentv1.ExperimentStatus

// Short names of the statuses.
const (
	absent  = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_UNSPECIFIED
	defined = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_DEFINED
	running = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_RUNNING
	stopped = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_STOPPED
)

// word returns the status as the API names it, or "" for an experiment that does not exist.
func word(s status) string {
	switch s {
	case defined:
		return "defined"
	case running:
		return "running"
	case stopped:
		return "stopped"
	}

	return ""
}

// example is an example of DefineExperiment.
const example = `{"plan": {"hypothesis": "A fee for shipping below 25 dollars brings more revenue per customer.", "aggregate": "order", "unit": "customer",
"control": "v1", "candidate": "v2", "primary": {"name": "revenue", "kind": "mean", "event": "order.v1.OrderPaid", "field": "total.amount"}}}`
