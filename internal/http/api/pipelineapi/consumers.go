package pipelineapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// The query parameters of the operations in this file.
var (
	ConsumersParams = []apicore.QueryParam{
		apicore.TextParam("aggregate", "The aggregate type or boundary of the stream."),
		apicore.TextParam("stream", "Only the consumers of this stream: ID, TENANT/ID, or its name in the status of "+
			"the pipeline. This requires the parameter aggregate."),
	}
	PauseParams = []apicore.QueryParam{
		apicore.TextParam("reason", "Why the consumer is paused, for other operators."),
	}
	ResumeParams = []apicore.QueryParam{
		apicore.TextParam("yes", "true confirms what the consumer may repeat. It is required after a loss."),
	}
	ForgetParams = []apicore.QueryParam{
		apicore.TextParam("yes", "true deletes the state. Otherwise the request fails, and says what it would delete."),
	}
	SeekParams = []apicore.QueryParam{
		apicore.TextParam("to", "start, end, or a time in RFC 3339. An inbound topic also accepts committed, and "+
			"offsets such as 0=17,2=40. Required."),
		apicore.TextParam("all", "true moves all partitions, even if only some of them wait for an operator."),
		apicore.TextParam("yes", "true executes the seek, which requires a pause. Otherwise nothing is changed."),
		apicore.TextParam("repeatRejected", "The value of rejected.confirmation in the plan, if the plan has one."),
	}
)

// Consumers is GET /v1/pipeline/consumers.
func (h *Handler) Consumers(call *apicore.Call) error {
	if err := h.service.CheckOperator(call.Request.Context(), call.Origin(), "pipeline.read"); err != nil {
		return err
	}

	aggregate, stream := h.streamParams(call)
	if err := call.Params.Err(); err != nil {
		return err
	}

	// An empty result would wrongly say that the stream waits nowhere.
	visible := h.visibleAggregates(principal.FromContext(call.Request.Context()), &operator.PipelineStatus{})
	if isVisible, isServed := visible[aggregate]; isServed && !isVisible {
		return apicore.NewProblem(apicore.CodeDenied, "You may not read the history of all streams of "+aggregate+
			". The subcommand `jobs list` shows the unfinished work.")
	}

	consumers, err := h.pipeline.Consumers(call.Request.Context(), aggregate, stream)
	if err != nil {
		return err
	}

	disclosed := h.disclosedStatus(call, &operator.PipelineStatus{Consumers: consumers})
	return call.WriteJSON(http.StatusOK, operator.ConsumerList{Items: append([]operator.ConsumerStatus{}, disclosed.Consumers...)})
}

// streamParams returns the log and the key of the stream that the query parameters select.
func (h *Handler) streamParams(call *apicore.Call) (aggregate string, stream event.StreamKey) {
	aggregate = call.Params.Text("aggregate")
	stream = event.StreamKey(call.Params.Text("stream"))
	if stream != "" {
		if err := stream.In(aggregate).Check(); err != nil {
			call.Params.Fail("stream", apicore.ValidationMessage(err))
		}
	}

	if (aggregate == "") != (stream == "") {
		call.Params.Fail("stream", "aggregate and stream can only be given together")
	}

	given := stream.In(aggregate)
	if aggregate == "" || stream == "" || given.Boundary != "" {
		return aggregate, stream
	}

	for _, typ := range h.aggregates {
		switch aggregate {
		case typ.Boundary:
			call.Params.Fail("aggregate", "it is a boundary; name the aggregate type of the stream")
			return aggregate, stream
		case typ.Name:
			address := typ.At(cmp.Or(given.Tenant, principal.Tenant(call.Request.Context())), given.Stream)
			if typ.Tenanted && address.Tenant == "" {
				call.Params.Fail("stream", typ.Plural+" belong to tenants; write TENANT/ID")
			}

			return address.Log(), address.Key()
		}
	}

	return aggregate, stream
}

// Pause is POST /v1/pipeline/{consumer}/pause.
func (h *Handler) Pause(call *apicore.Call) error {
	reason := call.Params.Text("reason")
	return h.change(call, "pipeline.control", func(ctx context.Context, consumer string) (any, error) {
		return operator.Changed{Consumer: consumer}, h.pipeline.Pause(ctx, consumer, reason)
	})
}

// Resume is POST /v1/pipeline/{consumer}/resume.
func (h *Handler) Resume(call *apicore.Call) error {
	yes := flagParam(call, "yes")
	return h.change(call, "pipeline.control", func(ctx context.Context, consumer string) (any, error) {
		return operator.Changed{Consumer: consumer}, h.pipeline.Resume(ctx, operator.ResumeRequest{Consumer: consumer, Yes: yes})
	})
}

// Forget is POST /v1/pipeline/{consumer}/forget.
func (h *Handler) Forget(call *apicore.Call) error {
	yes := flagParam(call, "yes")
	return h.change(call, "pipeline.control", func(ctx context.Context, consumer string) (any, error) {
		return operator.Changed{Consumer: consumer}, h.pipeline.Forget(ctx, operator.ForgetRequest{Consumer: consumer, Yes: yes})
	})
}

// Seek is POST /v1/pipeline/{consumer}/seek.
func (h *Handler) Seek(call *apicore.Call) error {
	request := operator.SeekRequest{To: call.Params.Text("to"), All: flagParam(call, "all"), Yes: flagParam(call, "yes")}
	request.RepeatRejected = call.Params.Text("repeatRejected")
	return h.change(call, "pipeline.control", func(ctx context.Context, consumer string) (any, error) {
		request.Consumer = consumer
		plan, err := h.pipeline.Seek(ctx, request)
		if plan.Rejected != nil {
			plan.Rejected.Commands = nil // The caller may not be permitted to read these streams.
		}

		return plan, err
	})
}

func flagParam(call *apicore.Call, name string) bool {
	value := call.Params.Text(name)
	if value != "" && value != "true" && value != "false" {
		call.Params.Fail(name, "must be true or false")
	}

	return value == "true"
}

// change checks that the caller has the permission, changes the consumer in the path, and responds with the result.
func (h *Handler) change(call *apicore.Call, permission string, do func(context.Context, string) (any, error)) error {
	if err := h.service.CheckOperator(call.Request.Context(), call.Origin(), permission); err != nil {
		return err
	}

	if err := call.Params.Err(); err != nil {
		return err
	}

	result, err := do(withAuthor(call), call.Vars["consumer"])
	if err != nil {
		return ChangeProblem(err)
	}

	return call.WriteJSON(http.StatusOK, result)
}

// operatorProblem converts the errors that operators can cause. Their texts are written for operators, so they are
// disclosed.
func operatorProblem(err error) error {
	switch {
	case errors.Is(err, event.ErrNotFound):
		return apicore.NewProblem(apicore.CodeNotFound, strings.TrimPrefix(err.Error(), event.ErrNotFound.Error()+": "))
	case errors.Is(err, event.ErrInvalid):
		return apicore.NewProblem(apicore.CodeMalformed, strings.TrimPrefix(err.Error(), event.ErrInvalid.Error()+": "))
	}

	return err
}

// ChangeProblem converts the error of an operator's change. Unlike apicore.ProblemOf, it does not claim that nothing
// was changed, because a change is recorded before it is applied.
func ChangeProblem(err error) error {
	if !apicore.IsUnavailable(err) {
		return operatorProblem(err)
	}

	problem := apicore.NewProblem(apicore.CodeUnavailable, "A required server is unavailable. The request may have "+
		"been recorded, and may take effect. Repeat it unchanged; the subcommand `operations` shows what is recorded.")
	return &apicore.CausedProblem{Problem: problem.WithHeader("Retry-After", "1"), Cause: err}
}
