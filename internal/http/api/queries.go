package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// caughtUp waits until a read model has applied the positions in the request's Cqrs-After, and sets Cqrs-Position to
// how far it is. What is read afterwards is at least as new. The returned context has the deadline for reading.
func (a *API) caughtUp(c *call, m readstore.Model) (context.Context, context.CancelFunc, error) {
	after, err := a.positions(c.r.Header)
	if err != nil {
		return nil, nil, err
	}

	prefer, err := preferred(c.r.Header)
	if err != nil {
		return nil, nil, err
	}

	progress := a.cfg.Progress[m.Name]
	if progress == nil {
		return nil, nil, fmt.Errorf("no progress of read model %s is configured", m.Name)
	}

	through, err := a.waitForPositions(c, progress, after, prefer.patience())
	if err == nil && c.live != nil {
		err = c.live.takeTurn(c.r.Context(), m)
	}
	if err != nil {
		return nil, nil, err
	}

	through = slices.DeleteFunc(slices.Clone(through), func(p event.Position) bool {
		return len(m.Aggregates) > 0 && !slices.Contains(m.Aggregates, p.Aggregate)
	})
	if len(through) > 0 {
		c.w.Header().Set("Cqrs-Position", event.FormatPositions(through))
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), queryTimeout)
	if a.cfg.Connections == 0 || c.live != nil && c.live.endTurn != nil || ctx.Value(admitted{}) != nil {
		return ctx, cancel, nil
	}

	release, err := a.admit(ctx)
	if err != nil {
		cancel()
		return nil, nil, fmt.Errorf("%w: too many concurrent queries of the caller or tenant: %w",
			event.ErrUnavailable, err)
	}

	context.AfterFunc(ctx, release)
	return WithoutQuota(ctx), cancel, nil
}

// admitted marks the context of a read that has its slots, so that a nested read does not wait for the outer one.
type admitted struct{}

// WithoutQuota returns a context whose reads may use all connections. It is for the program's own reads, which are
// often made for many users.
func WithoutQuota(ctx context.Context) context.Context {
	return context.WithValue(ctx, admitted{}, true)
}

// admit waits until the caller and the tenant are within their quotas. Anonymous callers share one, unless the
// program has no login, so that all callers are anonymous.
func (a *API) admit(ctx context.Context) (release func(), err error) {
	tenant := principal.Tenant(ctx)
	who := principal.FromContext(ctx)
	caller := tenant + "/" + who.String()
	if who.Kind == principal.Anonymous && a.cfg.Authenticate == nil {
		caller = ""
	}

	releaseCaller, err := a.callerReads.acquire(ctx, caller)
	if err != nil {
		return nil, err
	}

	releaseTenant, err := a.tenantReads.acquire(ctx, tenant)
	if err != nil {
		releaseCaller()
		return nil, err
	}

	return func() {
		releaseTenant()
		releaseCaller()
	}, nil
}

// stale marks an answer that includes a parked stream.
func (c *call) stale(parked bool) {
	if parked {
		c.w.Header().Set("Cqrs-Stale", "parked")
	}
}

// staleStream is stale for read models whose rows do not record whether they are parked.
func (a *API) staleStream(ctx context.Context, c *call, model, aggregate string) error {
	parked, err := a.cfg.Parked.ParkedStream(ctx, model, aggregate, c.stream)
	c.stale(parked)
	return err
}

// absent returns err, and marks the answer as stale if nothing was found because the stream is parked.
func (a *API) absent(ctx context.Context, c *call, model, aggregate string, err error) error {
	if problemOf(err).Code == codeNotFound {
		if perr := a.staleStream(ctx, c, model, aggregate); perr != nil {
			return perr
		}
	}

	return err
}

// historyOf returns the history read model, limited to the aggregate types that a request reads.
func (a *API) historyOf(aggregates ...string) readstore.Model {
	m := readstore.Model{Name: readstore.HistoryModel.Name}
	for _, name := range aggregates {
		m.Aggregates = append(m.Aggregates, a.named(name).Log())
	}

	return m
}

// mayLookBack is caughtUp for the history. It fails if the caller may not see that of the request's stream.
func (a *API) mayLookBack(c *call) (context.Context, context.CancelFunc, error) {
	owner, err := a.owner(c, c.aggregate.Plural+".history")
	if err != nil {
		return nil, nil, err
	}

	ctx, cancel, err := a.caughtUp(c, a.historyOf(c.aggregate.Name))
	if err != nil {
		return nil, nil, err
	}

	owns, err := a.ownsStream(ctx, c, owner)
	if err == nil && !owns {
		err = event.ErrNotFound
	}

	if err != nil {
		cancel()
		return nil, nil, err
	}

	return ctx, cancel, nil
}

func (a *API) listEvents(c *call) error {
	p := c.params
	after, limit := p.version("after", 0), p.limit()
	newest := p.oneOf("order", "oldest", "newest") == "newest"
	var before event.Version
	switch {
	case p.text("cursor") == "":
	case newest:
		before = p.version("cursor", 1)
	case p.has("after"):
		p.fail("cursor", "it cannot be given together with after")
	default:
		after = p.version("cursor", 0)
	}

	if err := p.err(); err != nil {
		return err
	}

	ctx, cancel, err := a.mayLookBack(c)
	if err != nil {
		return err
	}
	defer cancel()
	lowest := after
	if newest || c.live != nil && p.text("cursor") == "" {
		after, err = a.latestPage(ctx, c, after, before, limit)
		if err != nil {
			return a.absent(ctx, c, readstore.HistoryModel.Name, c.aggregate.Name, err)
		}
	}

	events, more, err := a.cfg.History.Events(ctx, c.aggregate.Name, c.stream, after, limit)
	if err != nil {
		return a.absent(ctx, c, readstore.HistoryModel.Name, c.aggregate.Name, err)
	}

	if err := a.staleStream(ctx, c, readstore.HistoryModel.Name, c.aggregate.Name); err != nil {
		return err
	}

	if newest {
		events = slices.DeleteFunc(events, func(e readstore.Event) bool { return before > 0 && e.Version >= before })
		slices.Reverse(events)
		more = after > lowest && len(events) > 0
	}

	list := EventList{Items: make([]Event, 0, len(events))}
	for i := range events {
		item := eventOf(c.aggregate, &events[i])
		a.hideSubject(ctx, &item, &events[i].Envelope)
		list.Items = append(list.Items, item)
	}

	if more {
		list.Cursor = fmt.Sprint(events[len(events)-1].Version)
	}

	return c.writeTagged("", list)
}

// latestPage returns the version after which the stream's last page begins. A live query shows that page, because a
// full first page never changes.
func (a *API) latestPage(ctx context.Context, c *call, after, before event.Version, limit int) (event.Version, error) {
	begins, err := a.cfg.History.LastPage(ctx, c.aggregate.Name, c.stream, before, limit)
	return max(after, begins), err
}

func (a *API) getState(c *call) error {
	at, err := pointInTime(c.params)
	if err != nil {
		return err
	}

	ctx, cancel, err := a.mayLookBack(c)
	if err != nil {
		return err
	}
	defer cancel()
	snapshot, err := a.cfg.History.State(ctx, c.aggregate.Name, c.stream, at)
	if err != nil {
		return a.absent(ctx, c, readstore.HistoryModel.Name, c.aggregate.Name, err)
	}

	if err := a.staleStream(ctx, c, readstore.HistoryModel.Name, c.aggregate.Name); err != nil {
		return err
	}

	state, err := StateJSON(c.aggregate, c.stream, snapshot.Version, snapshot.State)
	if err != nil {
		return err
	}

	return c.writeTagged("", StateAt{
		Version:    int64(snapshot.Version),
		RecordedAt: stamp(snapshot.RecordedTime),
		State:      state,
	})
}

func pointInTime(p *params) (readstore.At, error) {
	at := readstore.At{
		Version:     p.version("version", 1),
		RecordedAt:  p.instant("recordedAt"),
		EffectiveAt: p.instant("effectiveAt"),
	}
	if err := p.err(); err != nil {
		return at, err
	}

	n := 0
	for _, name := range []string{"version", "recordedAt", "effectiveAt"} {
		if p.has(name) {
			n++
			if n > 1 {
				return at, malformed(name, "only one of version, recordedAt and effectiveAt can be given")
			}
		}
	}

	return at, nil
}

// getCommand is GET /v1/{aggregates}/{id}/commands/{commandId}: the answer that the command got, or would have got if
// its sender had waited for it.
func (a *API) getCommand(c *call) error {
	id := c.vars["commandId"]
	if event.CheckCommandID(id) != nil {
		return malformed("commandId", "it must be 1 to 64 printable ASCII characters")
	}

	content := c.params.oneOf("content", "true") != ""
	if err := c.params.err(); err != nil {
		return err
	}

	owner, err := a.owner(c, c.aggregate.Plural+".read")
	if err != nil {
		return err
	}

	ctx, cancel, err := a.caughtUp(c, a.historyOf(c.aggregate.Name))
	if err != nil {
		return err
	}
	defer cancel()
	o, err := a.cfg.History.Outcome(ctx, c.aggregate.Name, c.stream, id,
		c.aggregate.Caller(principal.FromContext(ctx)).String())
	if err != nil {
		if problemOf(err).Code == codeNotFound {
			return problem(codeCommandNotFound, "There is no outcome for that command, or not yet.")
		}

		return err
	}

	visible, err := a.maySeeOutcome(ctx, c, o, owner)
	if err != nil {
		return err
	}
	if !visible {
		return problem(codeCommandNotFound, "There is no outcome for that command, or not yet.")
	}

	state, err := a.disclosedState(ctx, c, o)
	if err != nil {
		return err
	}

	ans := a.disclosedAnswer(ctx, o, state)
	var sent *Sent
	if content {
		sent = a.sent(ctx, c, o)
	}

	if ans.accepted != nil {
		ans.accepted.Sent = sent
		if !o.Position.IsZero() {
			c.w.Header().Set("Cqrs-Position", o.Position.String())
		}

		return c.writeJSON(200, ans.accepted)
	}

	ans.problem.TraceID = c.trace.TraceID
	ans.problem.Instance = c.r.URL.EscapedPath()
	ans.problem.Sent = sent
	return c.writeJSON(200, ans.problem)
}

// sent returns the command that an outcome belongs to. It is nil if the log no longer has it, or not in a readable
// form, and for callers who may not see the history.
func (a *API) sent(ctx context.Context, c *call, o event.Outcome) *Sent {
	if _, own := c.aggregate.CommandOf(o.Command); a.cfg.Commands == nil ||
		o.Command != "" && o.Boundary != "" && !own {
		return nil // a transaction is shown where it was sent to
	}

	if permitted, err := a.maySeeHistory(ctx, c); err != nil || !permitted {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	s, err := a.cfg.Commands.Sent(ctx, o)
	if err != nil {
		if !errors.Is(err, event.ErrNotFound) {
			a.cfg.Logger.Warn("a command cannot be read from the log",
				"aggregate", o.Aggregate, "command", o.CommandID, "error", err)
		}

		return nil
	}

	if o.Boundary != "" && s.Stream != o.Stream { // a transaction that was sent to another stream of the same type
		return nil
	}

	out := &Sent{Type: s.Type, Time: stamp(s.At), Principal: o.Principal, CorrelationID: s.CorrelationID, Data: null}
	if body, err := c.aggregate.Codec.DecodeCommand(s.Type, s.ContentType, s.Data); err == nil {
		if text, err := c.aggregate.Codec.JSON(body); err == nil {
			out.Data = text
		}
	}

	return out
}

// stateAfter folds the state after an accepted command, or the one that refused it. Outcomes and events are projected
// separately, so it may have to wait for the events. The state of a parked stream is not known, and is null.
func (a *API) stateAfter(ctx context.Context, c *call, o event.Outcome) ([]byte, error) {
	if o.Version == 0 || o.Kind != event.Accepted && o.Kind != event.Rejected && o.Kind != event.Conflict {
		return null, nil
	}

	parked, err := a.cfg.Parked.ParkedStream(ctx, readstore.HistoryModel.Name, o.Aggregate, o.Stream)
	if err != nil {
		return nil, err
	}

	if parked {
		c.stale(true)
		return null, nil
	}

	prefer, err := preferred(c.r.Header)
	if err != nil {
		return nil, err
	}

	wait, stop := context.WithTimeout(ctx, prefer.patience())
	defer stop()
	if _, err := a.cfg.Progress[readstore.HistoryModel.Name].Wait(wait, []event.Position{o.Position}); err != nil {
		return nil, err
	}

	snapshot, err := a.cfg.History.State(ctx, o.Aggregate, o.Stream, readstore.At{Version: o.Version})
	if _, unreadable := errors.AsType[*readstore.EventError](err); unreadable { // the outcome is known all the same
		return null, nil
	}
	if err != nil {
		return nil, err
	}

	return a.shown(ctx, c.aggregate, o, func() (any, error) { return snapshot.State, nil }), nil
}

// queryTimeout limits how long a query reads, after it has waited for positions.
const queryTimeout = 15 * time.Second

// current returns the current state of the request's stream, if the caller may read it.
func (a *API) current(c *call) (s aggregates.Snapshot, err error) {
	owner, err := a.owner(c, c.aggregate.Plural+".read")
	if err != nil {
		return s, err
	}

	ctx, cancel, err := a.caughtUp(c, a.historyOf(c.aggregate.Name))
	if err != nil {
		return s, err
	}
	defer cancel()
	s, err = a.cfg.History.State(ctx, c.aggregate.Name, c.stream, readstore.At{})
	if err != nil {
		return s, err
	}
	if owner != "" && c.aggregate.OwnerOf(c.stream, s.State) != owner {
		return aggregates.Snapshot{}, event.ErrNotFound
	}

	return s, nil
}
