package experiment

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// Name is the aggregate type.
const Name = "experiment"

// Fingerprint is the version of Evolve. Raise it whenever Evolve folds the same events into a different state:
// snapshots taken before are then discarded. TestGoldenFolds fails if you forget.
const Fingerprint = 2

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

// Decider is the aggregate. Bodies of commands and events are messages of cqrsflow.experiment.v1. Decisions use the recorded
// time, so that a client cannot choose when an experiment began.
var Decider = decider.Decider[proto.Message, proto.Message, *experimentv1.ExperimentState]{
	Initial: func() *experimentv1.ExperimentState { return &experimentv1.ExperimentState{} },
	Decide:  Decide,
	Evolve:  Evolve,
}

// Spec registers the aggregate.
func Spec(codec decider.Codec) decider.Spec[proto.Message, proto.Message, *experimentv1.ExperimentState] {
	return decider.Spec[proto.Message, proto.Message, *experimentv1.ExperimentState]{
		Name: Name, Plural: "experiments", Fingerprint: Fingerprint, Decider: Decider, Codec: codec,
		Commands: []decider.CommandType{
			{Type: "cqrsflow.experiment.v1.DefineExperiment", Name: "define", Public: true, Summary: "Define an experiment, or replace its plan before the start.", Example: example},
			{Type: "cqrsflow.experiment.v1.StartExperiment", Name: "start", Public: true, Summary: "Start to assign units by the plan. From then on, only its coverage can be increased."},
			{Type: "cqrsflow.experiment.v1.WidenExperiment", Name: "widen", Public: true, Summary: "Increase the share of units that take part. Units keep their variants.", Example: `{"coverage": 5000}`},
			{Type: "cqrsflow.experiment.v1.StopExperiment", Name: "stop", Public: true, Summary: "Stop assigning units, so that all get the default variant."},
			{Type: "cqrsflow.experiment.v1.RecordOutcome", Name: "outcomes", Public: true, Summary: "Post a measured value of a unit."},
		},
		Attributes: func(s *experimentv1.ExperimentState) map[string]any {
			return map[string]any{"status": word(s.GetStatus())}
		},
	}
}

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
