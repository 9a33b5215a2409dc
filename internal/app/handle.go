package app

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// Of returns the App inside a *cqrsflow.App.
func Of(public hidden.Holder[*App]) *App { return hidden.Get(public) }

// Enter begins a call from the application's code to a feature. Like Reads, it waits until the App has started, and
// returns a context with the caller. The returned process has the role "api" or "project".
func (a *App) Enter(ctx context.Context) (*Process, context.Context, error) {
	_, ctx, err := a.Reads(ctx)
	if err != nil {
		return nil, ctx, err
	}

	if a.process.consumers == nil { // see AsCommandLine
		return nil, ctx, fmt.Errorf("%w: this call needs a running process, not the command line", event.ErrConfig)
	}

	return a.process, ctx, nil
}

// Queries returns the query service of a process that has started.
func (p *Process) Queries() (*queryserver.Service, error) { return p.reads() }
