package httpapi

import (
	"context"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func (h *handler) Status(ctx context.Context) (*operator.PipelineStatus, error) {
	status, err := h.Monitor.Status(ctx)
	if err != nil {
		return nil, err
	}

	return h.disclosedStatus(ctx, status), nil
}

// disclosedStatus returns the status without the individual streams that the caller may not see.
func (h *handler) disclosedStatus(ctx context.Context, status *operator.PipelineStatus) *operator.PipelineStatus {
	visible := h.visibleAggregates(principal.FromContext(ctx), status)
	seesAll := !slices.Contains(slices.Collect(maps.Values(visible)), false)

	out := *status // copied, because other callers get the same status
	out.Aggregates = slices.Clone(status.Aggregates)
	out.Consumers = slices.Clone(status.Consumers)
	for i := range out.Aggregates {
		flow := &out.Aggregates[i]
		if !visible[flow.Aggregate] {
			flow.LatestRefused = []operator.RefusedCommand{}
		}
		if !seesAll {
			hideReasons(&flow.Unknown)
		}
	}

	isKeyHidden := func(key operator.FailingKey) bool { return !visible[key.Aggregate] }
	for i := range out.Consumers {
		consumer := &out.Consumers[i]
		consumer.FailingKeys = slices.DeleteFunc(slices.Clone(consumer.FailingKeys), isKeyHidden)
		consumer.HiddenKeys = len(status.Consumers[i].FailingKeys) - len(consumer.FailingKeys)
		if seesAll {
			continue
		}

		hideReasons(&consumer.Problem, &consumer.Unknown)
		if consumer.Rebuild != nil {
			consumer.Rebuild = new(*consumer.Rebuild)
			hideReasons(&consumer.Rebuild.Problem)
		}
	}

	return &out
}

// hideReasons replaces the reasons that are not empty. A reason can quote a server or a foreign record, or name a
// stream of any aggregate type and any tenant.
func hideReasons(reasons ...*string) {
	for _, reason := range reasons {
		if *reason != "" {
			*reason = "the subcommand `consumer list` shows the reason"
		}
	}
}

// visibleAggregates reports, for each aggregate type or boundary in the status, whether the caller may see its
// individual streams.
func (h *handler) visibleAggregates(caller principal.Principal, status *operator.PipelineStatus) map[string]bool {
	mayForAllStreams := func(action string) bool { return h.guard.Scope(caller, action).IsAll() }

	// The status can include aggregate types that this API does not serve. Their streams are visible to callers who
	// may repair the pipeline.
	visible := map[string]bool{}
	mayRepair := mayForAllStreams(operatorapi.Repair)
	for _, flow := range status.Aggregates {
		visible[flow.Aggregate] = mayRepair
	}

	for _, consumer := range status.Consumers {
		for _, input := range consumer.Reads {
			visible[input.Aggregate] = mayRepair
		}

		if consumer.Unknown != "" { // It may read further types, whose names are unknown.
			visible[""] = mayRepair
		}
	}

	// For the types that this API serves, the caller needs the permission for the history. The types of a boundary
	// share one entry (typ.Log), so the caller needs that permission for each of them.
	for _, typ := range h.aggregates {
		visible[typ.Log()] = true
	}

	for _, typ := range h.aggregates {
		maySeeAllTenants := !typ.Tenanted || caller.MayChooseTenant() // only services may choose any tenant
		visible[typ.Log()] = visible[typ.Log()] && mayForAllStreams(typ.Plural+".history") && maySeeAllTenants
	}

	return visible
}
