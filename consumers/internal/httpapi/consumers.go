package httpapi

import (
	"cmp"
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func (h *handler) List(ctx context.Context, request operator.ListRequest) (list operator.ConsumerList, err error) {
	if request, err = h.withLogOfStream(ctx, request); err != nil {
		return list, err
	}
	if request.Consumer != "" && request.Stream != "" {
		return list, api.Malformed("consumer", "cannot be combined with stream")
	}

	// An empty result would wrongly say that the stream waits nowhere.
	visible := h.visibleAggregates(principal.FromContext(ctx), &operator.PipelineStatus{})
	if isVisible, isServed := visible[request.Aggregate]; isServed && !isVisible {
		return list, api.NewProblem(api.CodeDenied, "You may not read the history of all streams of "+
			request.Aggregate+". The subcommand `jobs list` shows the unfinished work.")
	}

	if list, err = h.Admin.List(ctx, request); err != nil {
		return list, err
	}

	if !h.viewerOf(ctx).seesForeign {
		hideReasons(&list.Unknown)
	}

	disclosed := h.disclosedStatus(ctx, &operator.PipelineStatus{Consumers: list.Items})
	list.Items = append([]operator.ConsumerStatus{}, disclosed.Consumers...) // never null in JSON
	return list, nil
}

// withLogOfStream checks the stream of a request, and names it by its log and its key.
func (h *handler) withLogOfStream(ctx context.Context, r operator.ListRequest) (operator.ListRequest, error) {
	given := r.Stream.In(r.Aggregate)
	if r.Stream != "" {
		if err := given.Check(); err != nil {
			return r, api.Malformed("stream", api.ValidationMessage(err))
		}
	}

	if (r.Aggregate == "") != (r.Stream == "") {
		return r, api.Malformed("stream", "aggregate and stream can only be given together")
	}
	if r.Stream == "" || given.Boundary != "" {
		return r, nil
	}

	for _, typ := range h.aggregates {
		switch r.Aggregate {
		case typ.Boundary:
			return r, api.Malformed("aggregate", "it is a boundary; name the aggregate type of the stream")
		case typ.Name:
			address := typ.At(cmp.Or(given.Tenant, principal.Tenant(ctx)), given.Stream)
			if typ.Tenanted && address.Tenant == "" {
				return r, api.Malformed("stream", typ.Plural+" belong to tenants; write TENANT/ID")
			}

			return operator.ListRequest{Consumer: r.Consumer, Aggregate: address.Log(), Stream: address.Key()}, nil
		}
	}

	return r, nil
}

func (h *handler) Seek(ctx context.Context, request operator.SeekRequest) (operator.SeekPlan, error) {
	plan, err := h.Admin.Seek(ctx, request)
	if plan.Rejected != nil && !h.viewerOf(ctx).seesForeign {
		plan.Rejected.Commands = nil // They can name the streams of any aggregate type and any tenant.
	}

	return plan, err
}
