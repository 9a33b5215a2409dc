package app

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
	"github.com/cqrsflow/cqrsflow/producer"
)

var _ producer.Commands = (*App)(nil)

// errNoTenants keeps a program from mixing the streams of callers who believe that they are apart.
var errNoTenants = fmt.Errorf("%w: the caller has a tenant, but the program lacks the part cqrsflow.Tenants",
	event.ErrConfig)

// ownService sends the commands of the program itself: "service:app".
const ownService = "app"

// Do implements producer.Commands. It waits for the start. It sends the command as the principal in ctx, or, without
// one, as the service app.
func (a *App) Do(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
) (event.Outcome, error) {
	as, err := a.as(ctx, &c, aggregate)
	if err != nil {
		return event.Outcome{}, err
	}

	o, err := as.Do(ctx, c, aggregate, contentType, body)
	return a.shown(ctx, o), err
}

// Await implements producer.Commands, like Do. It passes over streams that the principal may not read. An event type
// that nothing appends is event.ErrUnknownType.
func (a *App) Await(
	ctx context.Context,
	c event.Command,
	aggregate, contentType string,
	body []byte,
	u producer.Until,
) (first, last event.Outcome, err error) {
	for _, name := range u.Events {
		if _, err := aggregates.FindAppender(a.process.Program.Types, name); err != nil {
			return first, last, err
		}
	}

	as, err := a.as(ctx, &c, aggregate)
	if err != nil {
		return first, last, err
	}
	if a.process.Store != nil {
		u.History = readstore.NewHistory(a.process.Store.Pool(), a.process.Program.Types...).Followed
	}

	u.Visible = func(ctx context.Context, o event.Outcome) bool {
		return o.Kind != event.Accepted || a.sees(ctx, o, "read")
	}
	first, last, err = as.Await(ctx, c, aggregate, contentType, body, u)
	if last.Kind > event.Accepted && !a.sees(ctx, last, "read") {
		last = event.Outcome{Kind: last.Kind, Code: "rejected", Message: "a command that followed was refused"}
	}

	return a.shown(ctx, first), a.shown(ctx, last), err
}

// shown returns an outcome without what the principal in ctx may not see, as the HTTP API does.
func (a *App) shown(ctx context.Context, o event.Outcome) event.Outcome {
	if o.Bodies != nil && slices.ContainsFunc(o.Events, func(r event.Ref) bool {
		return !a.sees(ctx, o.ForStream(o.AddressOf(r)), "history")
	}) {
		o.Bodies = nil
	}

	whole := o
	o.Streams = slices.DeleteFunc(slices.Clone(o.Streams), func(s event.StreamState) bool {
		return !a.sees(ctx, whole.ForStream(whole.AddressOf(event.Ref{
			Aggregate: s.Aggregate,
			Stream:    s.Stream,
		})), "read")
	})
	o.Events = slices.DeleteFunc(slices.Clone(o.Events), func(r event.Ref) bool {
		address := whole.AddressOf(r)
		return address != whole.Address() && !a.sees(ctx, whole.ForStream(address), "read")
	})
	if len(o.Events) < len(whole.Events) { // Bodies are matched with Events by their index
		o.Bodies = nil
	}
	if o.State != nil && !a.sees(ctx, o, "read") {
		o.State = nil
	}

	return o
}

// sees reports whether the principal in ctx may see the stream of an outcome: what is "read", or "history" for its
// events.
func (a *App) sees(ctx context.Context, o event.Outcome, what string) bool {
	t, known := a.process.Program.Lookup(o.Aggregate)
	who, given := principal.Lookup(ctx)
	if !known || !given || a.process.Policies == nil {
		return known
	}

	who = t.Caller(who)
	scope := a.process.Policies.Scope(who, t.Plural+"."+what)
	if scope != policy.Own || who.ID == "" {
		return scope == policy.All
	}

	state, err := t.Initial(), error(nil)
	switch {
	case o.State != nil:
		state, err = t.Codec.DecodeState(o.State)
	case o.Version > 0 && a.process.Store != nil: // it is large, or from before a repeat
		var past aggregates.Snapshot
		past, err = readstore.NewHistory(a.process.Store.Pool(), t).State(ctx, t.Name, o.Stream, readstore.At{})
		state = past.State
	}

	return err == nil && t.OwnerOf(o.Stream, state) == who.ID
}

// as sets the address of a command for the caller, and returns what publishes as them.
func (a *App) as(ctx context.Context, c *event.Command, aggregate string) (Signing, error) {
	t, known := a.process.Program.Lookup(aggregate)
	if !known {
		return Signing{}, fmt.Errorf("%w: the program has no aggregate %q", event.ErrUnknownType, aggregate)
	}
	if !a.process.Program.Tenants && principal.Tenant(ctx) != "" {
		return Signing{}, errNoTenants
	}

	tenant, err := t.Tenant(ctx)
	if err != nil {
		return Signing{}, err
	}

	c.SendTo(t.At(tenant, c.Stream))
	if err := a.begun(ctx); err != nil {
		return Signing{}, fmt.Errorf("%w: cqrsflow is not running: %w", event.ErrUnavailable, err)
	}

	if err := a.process.startPublisher(ctx); err != nil { // whatever the roles are
		return Signing{}, err
	}

	as := a.process.As(ownService)
	if who, known := principal.Lookup(ctx); known && as.signer != nil {
		as.signer.As = who
		if who.Kind == principal.Anonymous {
			as.signer = nil
		}
	}

	return as, nil
}

// Partitions implements producer.Commands.
func (a *App) Partitions(aggregate string) int32 {
	if !slices.Contains(a.process.Program.Names(), aggregate) {
		return 0
	}

	return int32(a.process.Settings.Topology.Partitions)
}

// Reads returns what answers queries from Go, and ctx with the principal that asks: its own, or the service app. It
// waits for the start.
func (a *App) Reads(ctx context.Context) (*queryservice.Service, context.Context, error) {
	if err := a.begun(ctx); err != nil {
		return nil, ctx, err
	}
	if !a.process.Program.Tenants && principal.Tenant(ctx) != "" {
		return nil, ctx, errNoTenants
	}

	if _, known := principal.Lookup(ctx); !known {
		ctx = principal.NewContext(ctx, principal.Principal{Kind: principal.Service, ID: ownService})
		ctx = queryservice.WithoutQuota(ctx)
	}

	reads, err := a.process.reads()
	return reads, ctx, err
}
