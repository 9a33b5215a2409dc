package experiments

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/results"
)

// handler serves the queries.
type handler struct {
	guard    *access.Guard
	queries  *queryserver.Service
	reader   results.Reader
	follower *assignments.Follower
}

func (h handler) list(call *api.Call) error {
	limit := call.Params.Limit()
	cursor := call.Params.Text("cursor")
	status := call.Params.OneOf("status", statuses...)
	if err := call.Params.Err(); err != nil {
		return err
	}

	found, err := read(h, call, func(ctx context.Context) (readstore.Page[readstore.State], error) {
		return h.reader.List(ctx, status, cursor, limit)
	})
	if err != nil {
		return err
	}

	page := api.StatePage{Items: []json.RawMessage{}, Cursor: found.Cursor}
	for _, state := range found.Items {
		page.Items = append(page.Items, render(call, state))
	}

	return call.WriteTagged("", page)
}

func (h handler) get(call *api.Call) error {
	found, err := read(h, call, func(ctx context.Context) ([]readstore.State, error) {
		return h.reader.Get(ctx, call.Stream)
	})
	if err != nil {
		return err
	}

	return call.WriteTagged(api.VersionTag(found[0].Version), render(call, found[0]))
}

func (h handler) results(call *api.Call) error {
	report, err := read(h, call, func(ctx context.Context) (*experiment.Report, error) {
		return h.reader.Results(ctx, call.Stream)
	})
	if err != nil {
		return err
	}

	// A unit, such as a customer, takes part only in the earliest experiment that covers it. Earlier experiments may
	// therefore be the reason why this experiment has too few units for a verdict.
	if report.Verdict == experiment.Undecided || report.Verdict == experiment.Blocked {
		for _, other := range h.follower.StartedBefore(call.Stream) {
			detail := "experiment " + other + " was started before this one, and takes the units that it covers"
			report.Reasons = append(report.Reasons, experiment.Reason{Code: experiment.UnitsTaken, Detail: detail})
		}
	}

	return call.WriteTagged("", report)
}

// assignment needs no permission from users who query their own variant.
func (h handler) assignment(call *api.Call) error {
	if !call.Params.Has("unit") {
		return api.Malformed("unit", "it is missing")
	}

	parse := call.Params.Stream
	if h.guard.HasTenants() && strings.Count(call.Params.Values.Get("unit"), "/") == 1 {
		parse = call.Params.Text // The ID of a tenant's user, such as "acme/ada", is not a valid stream ID.
	}

	unit := parse("unit")
	if err := call.Params.Err(); err != nil {
		return err
	}

	ctx := call.Request.Context()
	if caller := principal.FromContext(ctx).OutsideTenant(); caller.Kind != principal.User || caller.ID != unit {
		if err := h.guard.CheckAllRows(ctx, call.Origin(), readAction); err != nil {
			return err
		}
	}

	shown, err := h.follower.Variant(call.Stream, unit)
	if err != nil {
		return err
	}

	return call.WriteTagged("", shown)
}

// read runs a query of the read model, to which positions and quotas apply.
func read[T any](h handler, call *api.Call, query func(context.Context) (T, error)) (result T, err error) {
	request, err := api.QueryRequest(call)
	if err != nil {
		return result, err
	}

	ctx, reading, err := h.queries.BeginRead(call.Request.Context(), request, readstore.Model{Name: results.Name})
	if err != nil {
		return result, err
	}
	defer reading.End(&err)

	if result, err = query(ctx); err != nil {
		err = h.queries.ReportMissing(ctx, request, results.Name, reads.Stream{Type: aggregate, ID: call.Stream}, err)
	}

	return result, err
}

// render returns the JSON of an experiment, and marks the response if the experiment is stale.
func render(call *api.Call, state readstore.State) json.RawMessage {
	if state.DeadLettered {
		api.FreshnessHeaders(call.Writer.Header()).Stale()
	}

	return api.WithIdentity(event.StreamID(state.ID), state.Version, state.JSON)
}
