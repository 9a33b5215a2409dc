package inbound

import (
	"context"
	"fmt"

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
)

// resumeRequest contains the arguments of engine.Engine.Resume.
type resumeRequest struct {
	Name string `json:"name"`
	From string `json:"from"`
	All  bool   `json:"all"`
}

func addRoutes(server *ops.Server, engines []*engine.Engine) {
	status := func(ctx context.Context) (all []api.Consumer, err error) {
		for _, e := range engines {
			consumer, err := e.Status(ctx)
			if err != nil {
				return nil, err
			}

			all = append(all, consumer)
		}

		return all, nil
	}
	resume := func(ctx context.Context, request resumeRequest) ([]engine.Move, error) {
		for _, e := range engines {
			if e.Name() == request.Name {
				return e.Resume(ctx, request.From, request.All)
			}
		}

		return nil, fmt.Errorf("%w: this process has no inbound topic %q", event.ErrNotFound, request.Name)
	}

	server.Handle("GET "+statusPath, consumeradmin.ListHandler(status))
	server.Handle("POST "+resumePath, consumeradmin.ActionHandler(resume))
}
