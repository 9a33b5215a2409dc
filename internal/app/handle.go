package app

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// Of returns the App inside a *cqrsflow.App.
func Of(public hidden.Holder[*App]) *App { return hidden.Get(public) }

// Enter begins a call from the application's code to a feature. Like Reads, it waits until the App has started, and
// returns a context with the caller. The process has the role "api" or "project".
func (a *App) Enter(ctx context.Context) (*program.Services, context.Context, error) {
	system, ctx, err := a.beginRead(ctx)
	if err != nil {
		return nil, ctx, err
	}

	if _, err := system.Queries(); err != nil {
		return nil, ctx, err
	}

	if system.Consumers == nil { // see AsCommandLine
		return nil, ctx, fmt.Errorf("%w: this call needs a running process, not the command line", event.ErrConfig)
	}

	return system.Services, ctx, nil
}

// SchemaRegistryOf returns the registry of foreign topics of the App in ctx, after that App has started. It returns nil
// if ctx has no App, or the App has no registry.
func SchemaRegistryOf(ctx context.Context) (*serde.Client, error) {
	a := FromContext(ctx)
	if a == nil {
		return nil, nil
	}

	if system := a.run.system.Load(); system != nil { // A handler may decode a record after its context has ended.
		return system.schemaRegistry, nil
	}

	system, err := a.await(ctx)
	if err != nil {
		return nil, err
	}

	return system.schemaRegistry, nil
}
