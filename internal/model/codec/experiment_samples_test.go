package codec_test

import (
	"google.golang.org/protobuf/proto"

	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
)

// experimentSamples returns samples of the messages of experiments.
func experimentSamples() []proto.Message {
	coverage := int32(9_000)
	metric := &experimentv1.Metric{
		Name:  "revenue",
		Kind:  "mean",
		Lower: true,
		Event: "order.v1.OrderPaid",
		Field: "total.amount",
		Cap:   new(200.0),
	}
	plan := &experimentv1.Plan{
		Hypothesis: "a fee makes baskets larger", Aggregate: "order", Unit: "customer", Control: "v1", Candidate: "v2",
		Coverage: &coverage, Primary: metric, Guardrails: []*experimentv1.Metric{metric}, EndsAt: minutes(9),
	}
	return []proto.Message{
		metric, plan,
		&experimentv1.DefineExperiment{Plan: plan},
		&experimentv1.StartExperiment{},
		&experimentv1.EndExperiment{},
		&experimentv1.WidenExperiment{Coverage: 9_500},
		&experimentv1.StopExperiment{Reason: "enough"},
		&experimentv1.RecordOutcome{Unit: "ada", Metric: "complaints", Value: 1.5},
		&experimentv1.ExperimentDefined{Plan: plan, DefinedAt: minutes(1)},
		&experimentv1.ExperimentStarted{StartedAt: minutes(2)},
		&experimentv1.ExperimentWidened{Coverage: 9_500},
		&experimentv1.ExperimentStopped{Reason: "enough", StoppedAt: minutes(3)},
		&experimentv1.OutcomeRecorded{Unit: "ada", Metric: "complaints", Value: 1.5},
		&experimentv1.ExperimentState{
			Status:     experimentv1.ExperimentStatus_EXPERIMENT_STATUS_STOPPED,
			Plan:       plan,
			DefinedAt:  minutes(1),
			StartedAt:  minutes(2),
			StoppedAt:  minutes(3),
			StopReason: "enough",
		},
	}
}
