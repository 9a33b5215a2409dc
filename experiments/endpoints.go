package experiments

import (
	"context"

	"github.com/cqrsflow/cqrsflow/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/experiments/internal/results"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// endpoints returns the queries of the HTTP API.
func endpoints(model readstore.Model, rows results.Reader, running *assignments.Follower) []api.Endpoint {
	all := []api.Endpoint{{
		Path: "/v1/experiments", ID: "listExperiments", Summary: "List experiments", Reads: model, Paged: true,
		Params: []api.Param{
			{
				Name:  "status",
				About: "Only experiments with this status.",
				OneOf: []string{experiment.Defined, experiment.Running, experiment.Stopped},
			},
		},
		Handle: func(ctx context.Context, r api.Request) (api.Response, error) {
			page, err := rows.List(ctx, r.Params["status"], r.Cursor, r.Limit)
			return api.Response{States: page.Items, Cursor: page.Cursor}, err
		},
	}, {
		Path:    "/v1/experiments/{id}",
		ID:      "getExperiment",
		Summary: "Get an experiment",
		About:   "The ETag is the experiment's version.",
		Reads:   model,
		Handle: func(ctx context.Context, r api.Request) (api.Response, error) {
			found, err := rows.Get(ctx, r.Stream)
			return api.Response{States: found}, err
		},
	}, {
		Path:     "/v1/experiments/{id}/results",
		ID:       "experimentResults",
		Summary:  "Get the results of an experiment",
		Reads:    model,
		Response: experiment.Report{},
		About: "The verdict according to the plan, and the numbers behind it. The verdict is `blocked`, with " +
			"reasons, if the numbers cannot be trusted.",
		Handle: func(ctx context.Context, r api.Request) (api.Response, error) {
			report, err := rows.Results(ctx, r.Stream)
			if err == nil && (report.Verdict == experiment.Undecided || report.Verdict == experiment.Blocked) {
				for _, other := range running.Ahead(r.Stream) { // it may be waiting for their units
					report.Reasons = append(report.Reasons, experiment.Reason{
						Code: experiment.UnitsTaken,
						Detail: "experiment " + other +
							" was started before this one, and takes the units that it covers",
					})
				}
			}

			return api.Response{Body: report}, err
		},
	}, {
		Path:     "/v1/experiments/{id}/assignment",
		ID:       "experimentAssignment",
		Summary:  "Get the variant that a unit sees",
		Response: experiment.Shown{},
		About: "The variant is computed from the plan, and is the same on every server. Asking for it changes " +
			"nothing: a unit counts only once it sends a command.",
		Params: []api.Param{
			{Name: "unit", About: "The ID of the customer, stream or user, depending on the unit of the plan."},
		},
		Self: "unit",
		Handle: func(_ context.Context, r api.Request) (api.Response, error) {
			shown, err := running.Variant(r.Stream, r.Params["unit"])
			return api.Response{Body: shown}, err
		},
	}}
	for i := range all {
		all[i].Action, all[i].Of = "experiments.read", aggregate
	}

	return all
}
