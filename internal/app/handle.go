package app

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// Of returns the App inside a *cqrsflow.App.
func Of(public hidden.Holder[*App]) *App { return hidden.Get(public) }

// Enter begins a call from the application's code to a feature. Like Reads, it waits until the App has started, and
// returns a context with the caller. The process has the role "api" or "project".
func (a *App) Enter(ctx context.Context) (*program.Services, context.Context, error) {
	_, ctx, err := a.Reads(ctx)
	if err != nil {
		return nil, ctx, err
	}

	system, err := a.awaitSystem(ctx)
	if err != nil {
		return nil, ctx, err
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

	// Wait only for an App that has not started, because a handler may decode a record after its context has ended.
	select {
	case <-a.run.started:
	default:
		if err := a.AwaitStart(ctx); err != nil {
			return nil, err
		}
	}

	if system := a.run.system.Load(); system != nil {
		return system.schemaRegistry, nil
	}

	return nil, nil
}
