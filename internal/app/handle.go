package app

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// Handle is the content of a cqrsflow.App. It must have no exported fields or methods, because cqrsflow.App embeds it
// and would expose them.
type Handle struct{ app *App }

// AnyHandle is a *cqrsflow.App. Like [AnyPart], it lets features look inside a public type, but not applications.
type AnyHandle interface{ unwrap() *App }

func (h Handle) unwrap() *App { return h.app }

// HandleOf returns the Handle of an App.
func HandleOf(a *App) Handle { return Handle{app: a} }

// Of returns the App inside a *cqrsflow.App.
func Of(h AnyHandle) *App { return h.unwrap() }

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
func (p *Process) Queries() (*queryservice.Service, error) { return p.reads() }
