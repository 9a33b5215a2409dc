package pipelineapi

import (
	"context"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Pipeline reports the status of the processors and consumers in all processes, and repairs consumers. It is safe for
// concurrent use. Each change needs jobs.WithAuthor.
type Pipeline interface {
	Jobs

	// Status returns the latest measurements. It is cheap enough to call often.
	Status(ctx context.Context) (*operator.PipelineStatus, error)
	// Rebuild starts to build a new version of a read model from the log, and returns the number of that version.
	// Queries use the old version until the new version has caught up.
	Rebuild(ctx context.Context, consumer string) (int, error)
	// Consumers measures all consumers, including the removed ones. If a stream of a log is given, it measures only the
	// consumers of that log.
	Consumers(ctx context.Context, log string, stream event.StreamKey) ([]operator.ConsumerStatus, error)
	// Pause stops a consumer in all processes. Resume lets it continue.
	Pause(ctx context.Context, consumer, reason string) error
	Resume(ctx context.Context, request operator.ResumeRequest) error
	// Seek moves a paused consumer, or only plans that.
	Seek(ctx context.Context, request operator.SeekRequest) (operator.SeekPlan, error)
	// Forget deletes the state of a consumer that was removed from the program.
	Forget(ctx context.Context, request operator.ForgetRequest) error
}

// Repair describes the work that a rebuild has started.
type Repair struct {
	Version int `json:"version,omitempty" doc:"The version that is being built."`
}

// Status is GET /v1/pipeline.
func (h *Handler) Status(call *apicore.Call) error {
	if err := h.service.CheckOperator(call.Request.Context(), call.Origin(), "pipeline.read"); err != nil {
		return err
	}

	status, err := h.pipeline.Status(call.Request.Context())
	if err != nil {
		return err
	}

	return call.WriteTagged("", h.disclosedStatus(call, status))
}

// disclosedStatus returns the status without the individual streams that the caller may not see.
func (h *Handler) disclosedStatus(call *apicore.Call, status *operator.PipelineStatus) *operator.PipelineStatus {
	visible := h.visibleAggregates(principal.FromContext(call.Request.Context()), status)

	out := *status // copied, because other callers get the same status
	out.Aggregates = slices.Clone(status.Aggregates)
	out.Consumers = slices.Clone(status.Consumers)
	for i := range out.Aggregates {
		flow := &out.Aggregates[i]
		if !visible[flow.Aggregate] {
			flow.LatestUnsuccessful = []operator.UnsuccessfulCommand{}
		}
	}

	// A problem can quote a foreign record, or name a stream of any aggregate type and any tenant.
	seesAll := !slices.Contains(slices.Collect(maps.Values(visible)), false)
	isKeyHidden := func(key operator.FailingKey) bool { return !visible[key.Aggregate] }
	for i := range out.Consumers {
		consumer := &out.Consumers[i]
		consumer.FailingKeys = slices.DeleteFunc(slices.Clone(consumer.FailingKeys), isKeyHidden)
		consumer.HiddenKeys = len(status.Consumers[i].FailingKeys) - len(consumer.FailingKeys)
		if !seesAll && consumer.Problem != "" {
			consumer.Problem = "the subcommand `consumer list` shows the reason"
		}
	}

	return &out
}

// visibleAggregates reports, for each aggregate type or boundary in the status, whether the caller may see its
// individual streams.
func (h *Handler) visibleAggregates(caller principal.Principal, status *operator.PipelineStatus) map[string]bool {
	mayForAllStreams := func(action string) bool { return h.service.Scope(caller, action).IsAll() }

	// The status can include aggregate types that this API does not serve. Their streams are visible to callers who
	// may repair the pipeline.
	visible := map[string]bool{}
	mayRepair := mayForAllStreams("pipeline.repair")
	for _, flow := range status.Aggregates {
		visible[flow.Aggregate] = mayRepair
	}

	for _, consumer := range status.Consumers {
		for _, input := range consumer.Reads {
			visible[input.Aggregate] = mayRepair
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

// Rebuild is POST /v1/pipeline/{consumer}/rebuild.
func (h *Handler) Rebuild(c *apicore.Call) error {
	return h.change(c, "pipeline.repair", func(ctx context.Context, consumer string) (any, error) {
		version, err := h.pipeline.Rebuild(ctx, consumer)
		return Repair{Version: version}, err
	})
}
