package app

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

var _ transport.Transport = (*App)(nil)

// errNoTenants is returned if the caller has a tenant but the application has no tenants. Ignoring the tenant would mix
// streams that the callers expect to be separate.
var errNoTenants = fmt.Errorf("%w: the caller has a tenant, but the program lacks the part cqrsflow.Tenants",
	event.ErrConfig)

// Do implements transport.Transport. It waits until the App has started. It sends the command as the principal in ctx.
func (a *App) Do(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
) (wire.Outcome, error) {
	ctx, err := a.withCaller(ctx)
	if err != nil {
		return wire.Outcome{}, err
	}

	stages, err := a.addressCommand(ctx, &command, aggregate)
	if err != nil {
		return wire.Outcome{}, err
	}

	sender := stages.senders.For(principal.FromContext(ctx))
	outcome, err := sender.Do(ctx, command, aggregate, contentType, body)
	if !command.AllStates {
		outcome = outcome.WithoutOtherStates(func(stream event.Address) bool {
			return stages.mayReadInEveryState(ctx, stream)
		})
	}

	return stages.redact(ctx, outcome), err
}

// Await implements transport.Transport, like Do. It skips streams that the principal may not read. The error wraps
// event.ErrUnknownType if an awaited event type belongs to no aggregate.
func (a *App) Await(
	ctx context.Context,
	command wire.Command,
	aggregate, contentType string,
	body []byte,
	until transport.Until,
) (first, last wire.Outcome, err error) {
	ctx, err = a.withCaller(ctx)
	if err != nil {
		return first, last, err
	}

	for _, name := range until.Events {
		if _, err := aggregates.FindAppender(a.program.Types, name); err != nil {
			return first, last, err
		}
	}

	stages, err := a.addressCommand(ctx, &command, aggregate)
	if err != nil {
		return first, last, err
	}

	if pool, err := stages.database(); err == nil {
		history := readstore.NewHistory(pool, stages.cipher, a.program.Types...)
		until.History = history.Followed
	}

	until.Types = a.program.Types
	until.Visible = func(ctx context.Context, outcome wire.Outcome) bool {
		return outcome.Kind != event.Accepted || stages.maySee(ctx, outcome, access.Read)
	}
	sender := stages.senders.For(principal.FromContext(ctx))
	first, last, err = sender.Await(ctx, command, aggregate, contentType, body, until)
	lastRefused := last.Kind > event.Accepted
	if lastRefused && !stages.maySee(ctx, last, access.Read) {
		last = wire.Outcome{Kind: last.Kind, Code: "rejected", Message: "a command that followed was rejected"}
	}

	return stages.redact(ctx, first), stages.redact(ctx, last), err
}

// addressCommand sets the address of a command for the caller in ctx, and waits until the App has started. It
// refuses the command if its outcome would arrive too late.
func (a *App) addressCommand(ctx context.Context, command *wire.Command, aggregate string) (*stages, error) {
	if preparer.IsRunning(ctx) {
		return nil, preparer.ErrSend
	}

	aggregateType, known := a.program.Lookup(aggregate)
	if !known {
		return nil, fmt.Errorf("%w: the program has no aggregate %q", event.ErrUnknownType, aggregate)
	}

	if !a.program.Tenants && principal.Tenant(ctx) != "" {
		return nil, errNoTenants
	}

	tenant, err := aggregateType.Tenant(ctx)
	if err != nil {
		return nil, err
	}

	command.SendTo(aggregateType.At(tenant, command.Stream), aggregateType.Keyed)
	command.SourceTime = personal.SourceTime(ctx)
	continueTrace(ctx, command)

	stages, err := a.await(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: cqrsflow is not running: %w", event.ErrUnavailable, err)
	}

	if causation.FromContext(ctx) != nil { // A subscriber would only have to send the command again.
		return stages, nil
	}

	return stages, stages.senders.For(principal.FromContext(ctx)).CheckBacklog(ctx, command)
}

// Partitions implements transport.Transport.
func (a *App) Partitions(aggregate string) int32 {
	if !slices.Contains(a.program.Names(), aggregate) {
		return 0
	}

	return a.program.TopologyConfig(a.settings).PartitionsOf(aggregate)
}
