package experiments

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/results"
)

// endpoints returns the query endpoints of the HTTP API.
func endpoints(model readstore.Model, reader results.Reader, follower *assignments.Follower) []api.Endpoint {
	all := []api.Endpoint{{
		Path: "/v1/experiments", ID: "listExperiments", Summary: "List experiments", Reads: model, Paged: true,
		Params: []api.EndpointParam{
			{
				Name:  "status",
				About: "Only experiments with this status.",
				OneOf: []string{experiment.Defined, experiment.Running, experiment.Stopped},
			},
		},
		Handle: func(ctx context.Context, r api.EndpointRequest) (api.EndpointResponse, error) {
			page, err := reader.List(ctx, r.Params["status"], r.Cursor, r.Limit)
			return api.EndpointResponse{States: page.Items, Cursor: page.Cursor}, err
		},
	}, {
		Path:    "/v1/experiments/{id}",
		ID:      "getExperiment",
		Summary: "Get an experiment",
		About:   "The ETag is the experiment's version.",
		Reads:   model,
		Handle: func(ctx context.Context, r api.EndpointRequest) (api.EndpointResponse, error) {
			found, err := reader.Get(ctx, r.Stream)
			return api.EndpointResponse{States: found}, err
		},
	}, {
		Path:     "/v1/experiments/{id}/results",
		ID:       "experimentResults",
		Summary:  "Get the results of an experiment",
		Reads:    model,
		Response: experiment.Report{},
		About: "The verdict according to the plan, and the numbers behind it. The verdict is `blocked`, with " +
			"reasons, if the numbers cannot be trusted.",
		Handle: func(ctx context.Context, r api.EndpointRequest) (api.EndpointResponse, error) {
			report, err := reader.Results(ctx, r.Stream)
			if err != nil {
				return api.EndpointResponse{Body: report}, err
			}

			// A unit, such as a customer, takes part only in the earliest experiment that covers it. Earlier
			// experiments may therefore be the reason why this experiment has too few units for a verdict.
			if report.Verdict == experiment.Undecided || report.Verdict == experiment.Blocked {
				for _, other := range follower.StartedBefore(r.Stream) {
					detail := "experiment " + other + " was started before this one, and takes the units that it covers"
					reason := experiment.Reason{Code: experiment.UnitsTaken, Detail: detail}
					report.Reasons = append(report.Reasons, reason)
				}
			}

			return api.EndpointResponse{Body: report}, nil
		},
	}, {
		Path:     "/v1/experiments/{id}/assignment",
		ID:       "experimentAssignment",
		Summary:  "Get the variant that a unit sees",
		Response: experiment.Shown{},
		About: "The variant is computed from the plan, and is the same on every server. This request changes " +
			"nothing: a unit counts only once it sends a command.",
		Params: []api.EndpointParam{
			{Name: "unit", About: "The ID of the customer, stream or user, depending on the unit of the plan."},
		},
		Self: "unit", // users need no permission to query their own variant
		Handle: func(_ context.Context, r api.EndpointRequest) (api.EndpointResponse, error) {
			shown, err := follower.Variant(r.Stream, r.Params["unit"])
			return api.EndpointResponse{Body: shown}, err
		},
	}}
	for i := range all {
		all[i].Action = "experiments.read"
		all[i].Of = aggregate
	}

	return all
}
