package inbound

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// The paths on the operations port, which the subcommands call.
const (
	statusPath = "/inbound"
	resumePath = "/inbound/resume"
	forgetPath = "/inbound/forget"
)

// resumeRequest contains the arguments of engine.Engine.Resume.
type resumeRequest struct {
	Name string `json:"name"`
	From string `json:"from"`
	All  bool   `json:"all"`
}

// forgetRequest names a removed inbound.
type forgetRequest struct {
	Name string `json:"name"`
}

// withRemoved returns the engines, of which there must be at least one, followed by those of the removed inbounds.
func withRemoved(ctx context.Context, engines []*engine.Engine) ([]*engine.Engine, error) {
	removed, err := engines[0].Removed(ctx)
	return slices.Concat(engines, removed), err
}

// findEngine returns the engine with the given name. The error wraps event.ErrNotFound.
func findEngine(engines []*engine.Engine, name string) (*engine.Engine, error) {
	for _, e := range engines {
		if e.Name() == name {
			return e, nil
		}
	}

	return nil, fmt.Errorf("%w: this process has no inbound topic %q", event.ErrNotFound, name)
}

func addRoutes(server *ops.Server, engines []*engine.Engine) {
	status := func(ctx context.Context) (all []api.Consumer, err error) {
		known, err := withRemoved(ctx, engines)
		if err != nil {
			return nil, err
		}

		for _, e := range known {
			consumer, err := e.Status(ctx)
			if err != nil {
				return nil, err
			}

			all = append(all, consumer)
		}

		return all, nil
	}
	resume := func(ctx context.Context, request resumeRequest) ([]engine.Move, error) {
		e, err := findEngine(engines, request.Name)
		if err != nil {
			return nil, err
		}

		return e.Resume(ctx, request.From, request.All)
	}
	forget := func(ctx context.Context, request forgetRequest) (forgetRequest, error) {
		known, err := withRemoved(ctx, engines)
		if err != nil {
			return request, err
		}

		e, err := findEngine(known, request.Name)
		if err != nil {
			return request, err
		}

		return request, e.Forget(ctx)
	}

	server.Handle("GET "+statusPath, consumeradmin.ListHandler(status))
	server.Handle("POST "+resumePath, consumeradmin.ActionHandler(resume))
	server.Handle("POST "+forgetPath, consumeradmin.ActionHandler(forget))
}
