package httpapi

import (
	"cmp"
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// The query parameters of the operations in this file.
var (
	consumersParams = []api.QueryParam{
		api.TextParam("consumer", "Only the consumer with this name. This cannot be combined with a stream."),
		api.TextParam("aggregate", "The aggregate type or boundary of the stream."),
		api.TextParam("stream", "Only the consumers of this stream: ID, TENANT/ID, or its name in the status of "+
			"the pipeline. This requires the parameter aggregate."),
	}
	pauseParams = []api.QueryParam{
		api.TextParam("reason", "Why the consumer is paused, for other operators."),
	}
	resumeParams = []api.QueryParam{
		api.TextParam("yes", "true confirms what the consumer may repeat. It is required after a loss."),
	}
	forgetParams = []api.QueryParam{
		api.TextParam("yes", "true deletes the state. Otherwise the request fails, and says what it would delete."),
	}
	seekParams = []api.QueryParam{
		api.TextParam("to", "start, end, a date, or a time in RFC 3339. An inbound topic also accepts committed, "+
			"and offsets such as 0=17,2=40. Required."),
		api.TextParam("all", "true moves all partitions, even if only some of them wait for an operator."),
		api.TextParam("yes", "true executes the seek, which requires a pause. Otherwise nothing is changed."),
		api.TextParam("repeatRejected", "The value of rejected.confirmation in the plan, if the plan has one."),
	}
)

func (h *handler) listConsumers(ctx context.Context, call *api.Call) (list operator.ConsumerList, err error) {
	name := call.Params.Text("consumer")
	aggregate, stream := h.streamParams(call)
	if name != "" && stream != "" {
		call.Params.Fail("consumer", "cannot be combined with stream")
	}
	if err := call.Params.Err(); err != nil {
		return list, err
	}

	// An empty result would wrongly say that the stream waits nowhere.
	visible := h.visibleAggregates(principal.FromContext(ctx), &operator.PipelineStatus{})
	if isVisible, isServed := visible[aggregate]; isServed && !isVisible {
		return list, api.NewProblem(api.CodeDenied, "You may not read the history of all streams of "+
			aggregate+". The subcommand `jobs list` shows the unfinished work.")
	}

	if stream == "" {
		list, err = h.Admin.List(ctx, name)
	} else {
		list.Items, err = h.Admin.ListForStream(ctx, aggregate, stream)
	}
	if err != nil {
		return list, err
	}

	if !h.viewerOf(ctx).seesForeign {
		hideReasons(&list.Unknown)
	}

	list.Items = orEmpty(h.disclosedStatus(ctx, &operator.PipelineStatus{Consumers: list.Items}).Consumers)
	return list, nil
}

// orEmpty returns a slice that is encoded as an array, and never as null.
func orEmpty[T any](items []T) []T { return append([]T{}, items...) }

// streamParams returns the log and the key of the stream that the query parameters select.
func (h *handler) streamParams(call *api.Call) (aggregate string, stream event.StreamKey) {
	aggregate = call.Params.Text("aggregate")
	stream = event.StreamKey(call.Params.Text("stream"))
	if stream != "" {
		if err := stream.In(aggregate).Check(); err != nil {
			call.Params.Fail("stream", api.ValidationMessage(err))
		}
	}

	if (aggregate == "") != (stream == "") {
		call.Params.Fail("stream", "aggregate and stream can only be given together")
	}

	given := stream.In(aggregate)
	if aggregate == "" || stream == "" || given.Boundary != "" {
		return aggregate, stream
	}

	for _, typ := range h.Aggregates {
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

func (h *handler) pause(ctx context.Context, call *api.Call) (operator.Changed, error) {
	request := operator.PauseRequest{Consumer: call.Vars["consumer"], Reason: call.Params.Text("reason")}
	if err := call.Params.Err(); err != nil {
		return operator.Changed{}, err
	}

	return h.Admin.Pause(ctx, request)
}

func (h *handler) resume(ctx context.Context, call *api.Call) (operator.Changed, error) {
	request := operator.ResumeRequest{Consumer: call.Vars["consumer"], Yes: flagParam(call, "yes")}
	if err := call.Params.Err(); err != nil {
		return operator.Changed{}, err
	}

	return h.Admin.Resume(ctx, request)
}

func (h *handler) forget(ctx context.Context, call *api.Call) (operator.Changed, error) {
	request := operator.ForgetRequest{Consumer: call.Vars["consumer"], Yes: flagParam(call, "yes")}
	if err := call.Params.Err(); err != nil {
		return operator.Changed{}, err
	}

	return h.Admin.Forget(ctx, request)
}

func (h *handler) seek(ctx context.Context, call *api.Call) (operator.SeekPlan, error) {
	request := operator.SeekRequest{
		Consumer:       call.Vars["consumer"],
		To:             call.Params.Values.Get("to"), // The offsets of many partitions can be longer than Text permits.
		All:            flagParam(call, "all"),
		Yes:            flagParam(call, "yes"),
		RepeatRejected: call.Params.Text("repeatRejected"),
	}
	if err := call.Params.Err(); err != nil {
		return operator.SeekPlan{}, err
	}

	plan, err := h.Admin.Seek(ctx, request)
	if plan.Rejected != nil && !h.viewerOf(ctx).seesForeign {
		plan.Rejected.Commands = nil // They can name the streams of any aggregate type and any tenant.
	}

	return plan, err
}

func flagParam(call *api.Call, name string) bool {
	value := call.Params.Text(name)
	if value != "" && value != "true" && value != "false" {
		call.Params.Fail(name, "must be true or false")
	}

	return value == "true"
}
