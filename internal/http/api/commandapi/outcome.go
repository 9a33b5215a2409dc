package commandapi

import (
	"bytes"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/producer"
)

// answer is an outcome as callers see it. Exactly one field is set.
type answer struct {
	accepted *apicore.Accepted
	problem  *apicore.Problem
}

// answerOf turns an outcome into the answer to its command. The state is JSON, possibly null.
func answerOf(o event.Outcome, state []byte) answer {
	if o.Kind == event.Accepted {
		a := &apicore.Accepted{
			CommandID: o.CommandID,
			Outcome:   o.Kind.String(),
			Version:   int64(o.Version),
			Position:  o.Position.String(),
			Events:    refsOf(&o),
			State:     state,
		}
		for _, e := range o.Events {
			// the version after the command itself; the outcome's version, like its state, is the current one
			if o.Replayed && o.AddressOf(e) == o.Address() {
				a.Version = int64(e.Version)
			}
		}

		return answer{accepted: a}
	}

	p := problemOfOutcome(o)
	p.CommandID = o.CommandID
	p.Outcome = o.Kind.String()
	p.Errors = o.Fields
	if o.Kind == event.Rejected || o.Kind == event.Conflict {
		v := int64(o.Version)
		p.Version, p.State = &v, state
	}

	return answer{problem: p}
}

func problemOfOutcome(o event.Outcome) *apicore.Problem {
	code := map[event.Kind]string{
		event.Rejected: apicore.CodeRejected,
		event.Conflict: apicore.CodeConflict,
		event.Denied:   apicore.CodeDenied,
		event.Invalid:  apicore.CodeInvalid,
	}[o.Kind]
	if code == "" {
		return apicore.NewProblem(apicore.CodeInternal,
			"This version of the server does not know the kind of the outcome.")
	}

	if o.Kind == event.Invalid {
		switch o.Code {
		case apicore.CodeReused, apicore.CodeUnknownCommand, apicore.CodeMalformedCommand, apicore.CodeWrongPartition,
			apicore.CodeEventTooLarge,
			apicore.CodeNoTenant, apicore.CodeStepOnly:
			code = o.Code
		}
	}

	// the aggregate failed; no rule refused the command
	if o.Kind == event.Rejected && o.Code == producer.CodeInternal {
		code = apicore.CodeInternal
	}
	if o.Kind == event.Rejected && o.Code == apicore.CodeOutsideBoundary {
		code = o.Code
	}
	if o.Kind == event.Denied && o.Code == producer.CodePrincipalExpired { // it waited too long in this process
		return apicore.NewProblem(apicore.CodeUnavailable, o.Message).WithHeader("Retry-After", "1")
	}

	p := apicore.NewProblem(code, o.Message)
	if o.Code != "" {
		p.Code = o.Code
	}

	return p
}

// StateOf renders the state after a command, or the one that refused it. It is null for callers who may send commands
// to the stream but not read it.
func (h *Handler) StateOf(ctx context.Context, t *aggregates.Type, o event.Outcome) []byte {
	return h.shown(ctx, t, o, func() (any, error) { return h.service.StateOfOutcome(ctx, t, o) })
}

// streamsOf renders the other streams of a transaction. It leaves out those that the caller may not read.
func (h *Handler) streamsOf(ctx context.Context, o event.Outcome) (out []apicore.StreamState) {
	if len(o.Streams) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout) // for all that have to be read from the history
	defer cancel()
	for _, s := range o.Streams {
		t := h.service.Aggregate(s.Aggregate)
		if t == nil {
			continue
		}

		one := o
		one.Aggregate = s.Aggregate
		one.Stream = s.Stream
		one.Version = s.Version
		one.State = s.State
		if state := h.StateOf(ctx, t, one); !bytes.Equal(state, apicore.Null) {
			out = append(out, apicore.StreamState{Aggregate: s.Aggregate, Stream: string(s.Stream), State: state})
		}
	}

	return out
}

// shown is stateOf for the state that load returns. It is null if that fails or cannot be rendered: the command has its
// outcome, and a caller who got an error instead would send it again.
func (h *Handler) shown(ctx context.Context, t *aggregates.Type, o event.Outcome, load func() (any, error)) []byte {
	text, err := queryservice.CatchPanic(func() ([]byte, error) {
		state, err := load()
		if err != nil || state == nil {
			return apicore.Null, err
		}
		if !h.service.CanSee(ctx, queryservice.Stream{Type: t, ID: o.Stream}, queryservice.Read, state) {
			return apicore.Null, nil
		}

		return apicore.StateJSON(t, o.Stream, o.Version, state)
	})
	if err != nil {
		h.cfg.Logger.Error("a state cannot be shown; the response has the outcome without it",
			"aggregate", t.Name, "stream", o.Stream, "version", int64(o.Version), "error", err)
		return apicore.Null
	}

	return text
}

// refused stands for all outcomes but the first.
const refused = "refused"

// OutcomeKinds are the kinds of outcomes that a command can have.
var OutcomeKinds = []event.Kind{event.Accepted, event.Rejected, event.Conflict, event.Denied, event.Invalid}

func kindNames() (names []string) {
	for _, k := range OutcomeKinds {
		names = append(names, k.String())
	}

	return names
}

// ListOutcomes is GET /v1/{aggregates}/{id}/commands: the commands that were sent to the stream, accepted or not,
// as far as the caller may see them.
func (h *Handler) ListOutcomes(c *apicore.Call) error {
	limit := c.Params.Limit()
	before := int64(math.MaxInt64)
	var kinds []event.Kind
	switch name := c.Params.OneOf("outcome", append(kindNames(), refused)...); name {
	case "":
	case refused:
		kinds = OutcomeKinds[1:]
	default:
		kinds = OutcomeKinds[slices.Index(kindNames(), name):][:1]
	}

	if c.Params.Text("cursor") != "" {
		before = int64(c.Params.Version("cursor", 0))
	}

	if err := c.Params.Err(); err != nil {
		return err
	}

	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	respond := func(ctx context.Context, outcomes []event.Outcome, more bool) error {
		list := CommandList{Items: make([]Attempt, 0, len(outcomes))}
		for _, o := range outcomes {
			list.Items = append(list.Items, attemptOf(o, h.disclosedRefs(ctx, o)))
		}

		if more {
			list.Cursor = strconv.FormatInt(outcomes[len(outcomes)-1].CommandOffset, 10)
		}

		return c.WriteTagged("", list)
	}
	q := queryservice.OutcomesQuery{Stream: c.PathStream(), Kinds: kinds, Before: before, Limit: limit}
	return h.service.ReadOutcomes(c.Request.Context(), req, q, respond)
}

func attemptOf(o event.Outcome, events []apicore.EventRef) Attempt {
	out := Attempt{
		CommandID:     o.CommandID,
		Command:       o.Command,
		Outcome:       o.Kind.String(),
		Version:       int64(o.Version),
		RecordedTime:  apicore.FormatTime(o.RecordedTime),
		Principal:     o.Principal,
		CorrelationID: o.CorrelationID,
		Assignment:    apicore.AssignmentOf(o.Variant),
		Events:        events,
	}
	if o.Kind != event.Accepted {
		p := problemOfOutcome(o)
		out.Code, out.Detail = p.Code, p.Detail
	}

	return out
}

// OutcomeParams are the query parameters of ListOutcomes.
var OutcomeParams = []apicore.QueryParam{
	apicore.ChoiceParam("outcome", "Only commands with this outcome; refused stands for all but accepted.",
		append(kindNames(), refused)...),
	apicore.LimitParam,
	apicore.CursorParam,
}

// GetOutcome is GET /v1/{aggregates}/{id}/commands/{commandId}: the answer that the command got, or would have got if
// its sender had waited for it.
func (h *Handler) GetOutcome(c *apicore.Call) error {
	id := c.Vars["commandId"]
	if event.CheckCommandID(id) != nil {
		return apicore.Malformed("commandId", "it must be 1 to 64 printable ASCII characters")
	}

	content := c.Params.OneOf("content", "true") != ""
	if err := c.Params.Err(); err != nil {
		return err
	}

	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	respond := func(ctx context.Context, o event.Outcome) error { return h.writeOutcome(ctx, c, req, o, content) }
	return h.service.ReadOutcome(c.Request.Context(), req, c.PathStream(), id, respond)
}

// writeOutcome responds with a recorded outcome. With content, the response includes the command itself.
func (h *Handler) writeOutcome(
	ctx context.Context,
	c *apicore.Call,
	req queryservice.Request,
	o event.Outcome,
	content bool,
) error {
	state, err := h.disclosedState(ctx, c, req, o)
	if err != nil {
		return err
	}

	ans := h.disclosedAnswer(ctx, o, state)
	var sent *apicore.Sent
	if content {
		sent = h.sent(ctx, c, o)
	}

	if ans.accepted != nil {
		ans.accepted.Sent = sent
		if !o.Position.IsZero() {
			c.Writer.Header().Set("Cqrs-Position", o.Position.String())
		}

		return c.WriteJSON(200, ans.accepted)
	}

	ans.problem.TraceID = c.Trace.TraceID
	ans.problem.Instance = c.Request.URL.EscapedPath()
	ans.problem.Sent = sent
	return c.WriteJSON(200, ans.problem)
}

// sent returns the command that an outcome belongs to. It is nil if the log no longer has it, or not in a readable
// form, and for callers who may not see the history.
func (h *Handler) sent(ctx context.Context, c *apicore.Call, o event.Outcome) *apicore.Sent {
	if _, own := c.Aggregate.CommandOf(o.Command); h.cfg.Commands == nil ||
		o.Command != "" && o.Boundary != "" && !own {
		return nil // a transaction is shown where it was sent to
	}

	if permitted, err := h.service.CanSeeHistory(ctx, c.PathStream()); err != nil || !permitted {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout)
	defer cancel()
	s, err := h.cfg.Commands.Sent(ctx, o)
	if err != nil {
		if !errors.Is(err, event.ErrNotFound) {
			h.cfg.Logger.Warn("a command cannot be read from the log",
				"aggregate", o.Aggregate, "command", o.CommandID, "error", err)
		}

		return nil
	}

	if o.Boundary != "" && s.Stream != o.Stream { // a transaction that was sent to another stream of the same type
		return nil
	}

	out := &apicore.Sent{
		Type:          s.Type,
		Time:          apicore.FormatTime(s.At),
		Principal:     o.Principal,
		CorrelationID: s.CorrelationID,
		Data:          apicore.Null,
	}
	if body, err := c.Aggregate.Codec.DecodeCommand(s.Type, s.ContentType, s.Data); err == nil {
		if text, err := c.Aggregate.Codec.JSON(body); err == nil {
			out.Data = text
		}
	}

	return out
}

func refsOf(o *event.Outcome) []apicore.EventRef {
	refs := make([]apicore.EventRef, len(o.Events))
	for i, e := range o.Events {
		refs[i] = apicore.EventRef{
			Type:      e.Type,
			Sequence:  int64(e.Version),
			Aggregate: e.Aggregate,
			Stream:    string(e.Stream),
		}
	}

	return refs
}

// CommandList is a page of commands.
type CommandList struct {
	Items  []Attempt `json:"items" doc:"Latest first." nullable:"false"`
	Cursor string    `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// Attempt is a command that was sent, with its outcome.
type Attempt struct {
	CommandID     string              `json:"commandId"`
	Command       string              `json:"command,omitempty" doc:"The command's type; absent if it appended events, which show what it did, unless it is a transaction." example:"order.v1.ShipOrder"`
	Outcome       string              `json:"outcome" enum:"accepted,rejected,conflict,denied,invalid"`
	Code          string              `json:"code,omitempty" doc:"Why it was not accepted." example:"order_not_paid"`
	Detail        string              `json:"detail,omitempty" doc:"The same, in words."`
	Version       int64               `json:"version" doc:"Version of the aggregate after the command, or the version that refused it."`
	RecordedTime  string              `json:"recordedTime" format:"date-time"`
	Principal     string              `json:"principal,omitempty" doc:"Who sent the command."`
	CorrelationID string              `json:"correlationId,omitempty"`
	Assignment    *apicore.Assignment `json:"assignment,omitempty" doc:"The variant of an experiment that decided the command, if there was one."`
	Events        []apicore.EventRef  `json:"events" doc:"The events that the command appended." nullable:"false"`
}
