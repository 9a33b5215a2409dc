package domain

import (
	"github.com/cqrsflow/cqrsflow/decider"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// Name is the name of the aggregate type.
const Name = "experiment"

// Parts is the coverage that includes all units (customers, streams or users). A coverage of 1 includes 0.01 % of them.
const Parts = 10_000

// The codes of rejections. They are part of the API, so their meaning never changes.
const (
	// CodeNotFound means that the experiment does not exist (all commands except DefineExperiment).
	CodeNotFound = "experiment_not_found"
	// CodeStarted means that the experiment has been started, so its plan cannot change, and it cannot start again
	// (DefineExperiment, StartExperiment).
	CodeStarted = "experiment_started"
	// CodeNotWider means that the experiment already covers at least the requested share of units (WidenExperiment).
	CodeNotWider = "coverage_not_raised"
	// CodeNotRunning means that the experiment is not running (StopExperiment, WidenExperiment), or has not been
	// started (RecordOutcome).
	CodeNotRunning = "experiment_not_running"
	// CodePlanInvalid means that the plan contradicts itself (DefineExperiment), or that its end has passed
	// (DefineExperiment, StartExperiment).
	CodePlanInvalid = "plan_invalid"
	// CodeMetricUnknown means that the plan has no such metric that outcomes can be posted for (RecordOutcome).
	CodeMetricUnknown = "metric_unknown"
)

// Aggregate defines experiments. Decisions use the recorded time, so that a client cannot choose when an experiment
// began.
var Aggregate = decider.New[*experimentv1.ExperimentState](Name,
	decider.Version(2),
	decider.Handle(define, decider.Example(exampleDefinition)),
	decider.Handle(start),
	decider.Handle(widen, decider.Example(`{"coverage": 5000}`)),
	decider.Handle(stop),
	decider.Handle(end, decider.Internal),
	decider.Handle(record, decider.Named("outcomes")),
	decider.Apply(func(s *experimentv1.ExperimentState, e *experimentv1.ExperimentDefined) {
		s.Status = defined
		s.Plan = e.GetPlan()
		s.DefinedAt = e.GetDefinedAt()
	}),
	decider.Apply(func(s *experimentv1.ExperimentState, e *experimentv1.ExperimentStarted) {
		s.Status = running
		s.StartedAt = e.GetStartedAt()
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
	decider.Ignore[*experimentv1.OutcomeRecorded](), // only the projection uses outcomes
	decider.Attributes(func(s *experimentv1.ExperimentState) map[string]any {
		return map[string]any{"status": statusName(s.GetStatus())}
	}))

type status = experimentv1.ExperimentStatus

// Short names of the statuses.
const (
	absent  = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_UNSPECIFIED
	defined = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_DEFINED
	running = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_RUNNING
	stopped = experimentv1.ExperimentStatus_EXPERIMENT_STATUS_STOPPED
)

// statusName returns the status as the API names it, or "" for an experiment that does not exist.
func statusName(s status) string {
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

// exampleDefinition is an example of DefineExperiment.
const exampleDefinition = `{"plan": {` +
	`"hypothesis": "A fee for shipping below 25 dollars brings more revenue per customer.", ` +
	`"aggregate": "order", "unit": "customer",
"control": "v1", "candidate": "v2", ` +
	`"primary": {"name": "revenue", "kind": "mean", "event": "order.v1.OrderPaid", "field": "total.amount"}}}`
