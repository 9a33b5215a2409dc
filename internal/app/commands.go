package app

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/transport"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

var _ transport.Transport = (*App)(nil)

// errNoTenants is returned if the caller has a tenant but the application has no tenants. Ignoring the tenant would mix
// streams that the callers expect to be separate.
var errNoTenants = fmt.Errorf("%w: the caller has a tenant, but the program lacks the part cqrsflow.Tenants",
	event.ErrConfig)

// errSendWhilePreparing is returned to a function of cqrsflow.Prepare that sends a command.
var errSendWhilePreparing = fmt.Errorf("%w: a function of cqrsflow.Prepare must not send commands, because it runs "+
	"before the permission is checked, and again for each repetition", event.ErrConfig)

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

	sender, err := a.addressCommand(ctx, &command, aggregate)
	if err != nil {
		return wire.Outcome{}, err
	}

	outcome, err := sender.Do(ctx, command, aggregate, contentType, body)
	if !command.AllStates {
		outcome = outcome.WithoutOtherStates(func(stream event.Address) bool {
			return a.mayReadInEveryState(ctx, stream)
		})
	}

	return a.redact(ctx, outcome), err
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
		if _, err := aggregates.FindAppender(a.process.Program.Types, name); err != nil {
			return first, last, err
		}
	}

	sender, err := a.addressCommand(ctx, &command, aggregate)
	if err != nil {
		return first, last, err
	}

	if a.process.Store != nil {
		history := readstore.NewHistory(a.process.Store.Pool(), a.process.Cipher, a.process.Program.Types...)
		until.History = history.Followed
	}

	until.Types = a.process.Program.Types
	until.Visible = func(ctx context.Context, outcome wire.Outcome) bool {
		return outcome.Kind != event.Accepted || a.maySee(ctx, outcome, actionRead)
	}
	first, last, err = sender.Await(ctx, command, aggregate, contentType, body, until)
	lastUnsuccessful := last.Kind > event.Accepted
	if lastUnsuccessful && !a.maySee(ctx, last, actionRead) {
		last = wire.Outcome{Kind: last.Kind, Code: "rejected", Message: "a command that followed was rejected"}
	}

	return a.redact(ctx, first), a.redact(ctx, last), err
}

// redact removes from an outcome the data that the principal in ctx may not see, as the HTTP API does.
func (a *App) redact(ctx context.Context, full wire.Outcome) wire.Outcome {
	historyHidden := func(ref event.Ref) bool {
		return !a.maySee(ctx, full.ForStream(full.AddressOf(ref)), actionHistory)
	}
	streamHidden := func(stream wire.StreamState) bool {
		address := full.AddressOf(event.Ref{Aggregate: stream.Aggregate, Stream: stream.Stream})
		return !a.maySee(ctx, full.ForStream(address), actionRead)
	}
	eventHidden := func(ref event.Ref) bool {
		address := full.AddressOf(ref)
		return address != full.Address() && !a.maySee(ctx, full.ForStream(address), actionRead)
	}

	redacted := full
	if full.Bodies != nil && slices.ContainsFunc(full.Events, historyHidden) {
		redacted.Bodies = nil
	}

	redacted.Streams = slices.DeleteFunc(slices.Clone(full.Streams), streamHidden)
	redacted.Events = slices.DeleteFunc(slices.Clone(full.Events), eventHidden)
	if len(redacted.Events) < len(full.Events) { // Bodies are matched with Events by their index.
		redacted.Bodies = nil
	}

	if redacted.State != nil && !a.maySee(ctx, redacted, actionRead) {
		redacted.State = nil
	}

	return redacted
}

// The actions of policies that permit a caller to see the state of a stream, and its events.
const (
	actionRead    = "read"
	actionHistory = "history"
)

// scopeOf returns the streams of an aggregate type on which the principal in ctx may perform the action.
func (a *App) scopeOf(ctx context.Context, aggregateType *aggregates.Type, action string) policy.Scope {
	if a.process.Policies == nil {
		return policy.All()
	}

	caller := aggregateType.Caller(principal.FromContext(ctx))
	return a.process.Policies.Scope(caller, aggregateType.Plural+"."+action)
}

// mayReadInEveryState reports whether the principal in ctx may read a stream regardless of its state.
func (a *App) mayReadInEveryState(ctx context.Context, stream event.Address) bool {
	aggregateType, known := a.process.Program.Lookup(stream.Aggregate)
	return known && a.scopeOf(ctx, aggregateType, actionRead).ContainsInEveryState(aggregateType, stream.Stream)
}

// maySee reports whether the principal in ctx may perform the action on the stream of an outcome.
func (a *App) maySee(ctx context.Context, outcome wire.Outcome, action string) bool {
	aggregateType, known := a.process.Program.Lookup(outcome.Aggregate)
	if !known {
		return false
	}

	scope := a.scopeOf(ctx, aggregateType, action)
	if scope.ContainsInEveryState(aggregateType, outcome.Stream) {
		return true
	}
	if scope.IsNone() {
		return false
	}

	state, err := a.latestState(ctx, aggregateType, outcome)
	if err != nil {
		return false
	}

	contains, err := scope.ContainsStream(aggregateType, outcome.Stream, state)
	return err == nil && contains
}

// latestState returns a state of an outcome's stream that is at least as new as the outcome.
func (a *App) latestState(ctx context.Context, aggregateType *aggregates.Type, outcome wire.Outcome) (any, error) {
	if outcome.State != nil {
		return aggregateType.Codec.DecodeState(outcome.State)
	}
	if outcome.Version == 0 || outcome.Restricted || a.process.Store == nil {
		return nil, event.ErrNotFound
	}

	// An outcome has no state if the state is large, or if the outcome comes from the history.
	history := readstore.NewHistory(a.process.Store.Pool(), a.process.Cipher, aggregateType)
	stream := reads.Stream{Type: aggregateType, ID: outcome.Stream}
	return queryserver.LatestState(ctx, history, stream, outcome.Version)
}

// addressCommand sets the address of a command for the caller in ctx, and returns a publisher that signs as that
// caller.
func (a *App) addressCommand(ctx context.Context, command *wire.Command, aggregate string) (Signing, error) {
	if preparer.IsRunning(ctx) {
		return Signing{}, errSendWhilePreparing
	}

	aggregateType, known := a.process.Program.Lookup(aggregate)
	if !known {
		return Signing{}, fmt.Errorf("%w: the program has no aggregate %q", event.ErrUnknownType, aggregate)
	}

	if !a.process.Program.Tenants && principal.Tenant(ctx) != "" {
		return Signing{}, errNoTenants
	}

	tenant, err := aggregateType.Tenant(ctx)
	if err != nil {
		return Signing{}, err
	}

	command.SendTo(aggregateType.At(tenant, command.Stream), aggregateType.Keyed)
	command.SourceTime = personal.SourceTime(ctx)
	continueTrace(ctx, command)
	if err := a.awaitStart(ctx); err != nil {
		return Signing{}, fmt.Errorf("%w: cqrsflow is not running: %w", event.ErrUnavailable, err)
	}

	// The application can send commands even if no role of the process needs a publisher.
	if err := a.process.startPublisher(ctx); err != nil {
		return Signing{}, err
	}

	return a.process.asPrincipal(principal.FromContext(ctx)), nil
}

// Partitions implements transport.Transport.
func (a *App) Partitions(aggregate string) int32 {
	if !slices.Contains(a.process.Program.Names(), aggregate) {
		return 0
	}

	return a.process.Program.TopologyConfig(a.process.Settings).PartitionsOf(aggregate)
}

// Reads returns the service that runs queries from Go, and the context for those queries. That context always has a
// principal. Reads waits until the App has started.
func (a *App) Reads(ctx context.Context) (*queryserver.Service, context.Context, error) {
	ctx, err := a.withCaller(ctx)
	if err != nil {
		return nil, ctx, err
	}

	if err := a.awaitStart(ctx); err != nil {
		return nil, ctx, err
	}

	if !a.process.Program.Tenants && principal.Tenant(ctx) != "" {
		return nil, ctx, errNoTenants
	}

	reads, err := a.process.reads()
	return reads, ctx, err
}
