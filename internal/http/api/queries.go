package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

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

	req, err := queryRequest(c)
	if err != nil {
		return err
	}

	ctx := c.r.Context()
	events, more, err := a.service.Events(ctx, req, queryservice.EventsQuery{
		Stream:      c.pathStream(),
		After:       after,
		Before:      before,
		Limit:       limit,
		NewestFirst: newest,
		// A live query shows the last page, because a full first page never changes.
		LastPage: c.live != nil && p.text("cursor") == "",
	})
	if err != nil {
		return err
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

func (a *API) getState(c *call) error {
	at := readstore.At{
		Version:     c.params.version("version", 1),
		RecordedAt:  c.params.instant("recordedAt"),
		EffectiveAt: c.params.instant("effectiveAt"),
	}
	if err := c.params.err(); err != nil {
		return err
	}

	req, err := queryRequest(c)
	if err != nil {
		return err
	}

	snapshot, err := a.service.StateAt(c.r.Context(), req, c.pathStream(), at)
	if err != nil {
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

	req, err := queryRequest(c)
	if err != nil {
		return err
	}

	respond := func(ctx context.Context, o event.Outcome) error { return a.writeOutcome(ctx, c, req, o, content) }
	return a.service.ReadOutcome(c.r.Context(), req, c.pathStream(), id, respond)
}

// writeOutcome responds with a recorded outcome. With content, the response includes the command itself.
func (a *API) writeOutcome(
	ctx context.Context,
	c *call,
	req queryservice.Request,
	o event.Outcome,
	content bool,
) error {
	state, err := a.disclosedState(ctx, c, req, o)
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

	if permitted, err := a.service.CanSeeHistory(ctx, c.pathStream()); err != nil || !permitted {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout)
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

// queryRequest reads the headers that all queries have in common.
func queryRequest(c *call) (queryservice.Request, error) {
	after, err := event.ParsePositions(strings.Join(c.r.Header.Values("Cqrs-After"), ","))
	if err != nil {
		return queryservice.Request{}, malformed("Cqrs-After",
			"it must be a comma-separated list of positions such as order/3@1024")
	}

	prefer, err := preferred(c.r.Header)
	if err != nil {
		return queryservice.Request{}, err
	}

	return queryservice.Request{
		Origin:   c.origin(),
		After:    after,
		Timeout:  prefer.patience(),
		Live:     c.live,
		Observer: freshnessHeaders(c.w.Header()),
	}, nil
}

// freshnessHeaders is a queryservice.Observer that sets the headers Cqrs-Position and Cqrs-Stale of a response.
type freshnessHeaders http.Header

func (h freshnessHeaders) Reached(positions []event.Position) {
	if len(positions) > 0 {
		http.Header(h).Set("Cqrs-Position", event.FormatPositions(positions))
	}
}

func (h freshnessHeaders) Stale() { http.Header(h).Set("Cqrs-Stale", "parked") }
