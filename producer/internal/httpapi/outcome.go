package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// response is an outcome in the form that callers see. Exactly one field is set.
type response struct {
	accepted *api.Accepted
	problem  *api.Problem
}

// responseOf converts an outcome into the response to its command. The state is JSON, possibly null.
func responseOf(outcome wire.Outcome, state []byte) response {
	if outcome.Kind == event.Accepted {
		accepted := &api.Accepted{
			CommandID:  outcome.CommandID,
			Outcome:    outcome.Kind.String(),
			Replayed:   outcome.Replayed,
			Uncompared: outcome.Uncompared,
			Detail:     outcome.Message,
			Version:    int64(outcome.Version),
			Position:   outcome.SenderPosition().String(),
			Events:     refsOf(&outcome),
			State:      state,
		}
		for _, ref := range outcome.Events {
			// The outcome of a repeated command contains the stream's current version, which may be higher by now.
			// The response must contain the version after the original command.
			if outcome.Replayed && outcome.AddressOf(ref) == outcome.Address() {
				accepted.Version = int64(ref.Version)
			}
		}

		return response{accepted: accepted}
	}

	problem := api.ProblemOfOutcome(outcome)
	problem.CommandID = outcome.CommandID
	problem.Outcome = outcome.Kind.String()
	problem.Errors = outcome.Fields
	hasVersion := outcome.Kind == event.Rejected || outcome.Kind == event.Conflict
	if hasVersion && outcome.Code != wire.CodeStreamUndecodable {
		problem.Version = new(int64(outcome.Version))
		problem.State = state
	}

	return response{problem: problem}
}

// stateOf renders the state after an accepted command, or the state on which a refused command was decided. The
// result is null for callers who may send commands to the stream but may not read it.
func (h *Handler) stateOf(ctx context.Context, t *aggregates.Type, o wire.Outcome) []byte {
	return h.renderState(t, o, func() (any, error) { return h.service.StateOfOutcome(ctx, t, o) })
}

// otherStreams renders the other streams of a transaction. It omits the streams that the caller may not read.
func (h *Handler) otherStreams(ctx context.Context, outcome wire.Outcome) (out []api.StreamState) {
	if len(outcome.Streams) == 0 {
		return nil
	}

	// One timeout covers all states that must be read from the history.
	ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
	defer cancel()
	for _, stream := range outcome.Streams {
		typ := h.guard.Aggregate(stream.Aggregate)
		if typ == nil {
			continue
		}

		forStream := outcome
		forStream.Aggregate = stream.Aggregate
		forStream.Stream = stream.Stream
		forStream.Version = stream.Version
		forStream.State = stream.State
		if state := h.stateOf(ctx, typ, forStream); !bytes.Equal(state, api.Null) {
			out = append(out, api.StreamState{
				Aggregate: stream.Aggregate,
				Stream:    string(stream.Stream),
				State:     state,
			})
		}
	}

	return out
}

// renderState renders the state that the load function returns. That function must check the permission. If loading or
// rendering fails, the result is null instead of an error: the command already has its outcome, and a caller who got an
// error would send it again.
func (h *Handler) renderState(
	typ *aggregates.Type,
	outcome wire.Outcome,
	load func() (any, error),
) []byte {
	text, err := usercode.CatchResult(func() ([]byte, error) {
		state, err := load()
		if err != nil || state == nil {
			return api.Null, err
		}

		return api.StateJSON(typ, outcome.Stream, outcome.Version, state)
	})
	if err != nil {
		h.cfg.Logger.Error("a state cannot be shown; the response has the outcome without it",
			"aggregate", typ.Name, "stream", outcome.Stream, "version", int64(outcome.Version), "error", err)
		return api.Null
	}

	return text
}

// anyRefused is the value of the "outcome" query parameter that selects all kinds except accepted.
const anyRefused = "refused"

// kindNames returns the names of OutcomeKinds, in the same order.
func kindNames() (names []string) {
	for _, k := range api.OutcomeKinds {
		names = append(names, k.String())
	}

	return names
}

// listOutcomes is GET /v1/{aggregates}/{id}/commands: the commands that were sent to the stream, accepted or not.
// Commands that the caller may not see are omitted.
func (h *Handler) listOutcomes(call *api.Call) error {
	limit := call.Params.Limit()
	// The cursor is an offset in the commands topic. The page contains the commands before that offset.
	before := int64(math.MaxInt64)
	var kinds []event.Kind
	switch name := call.Params.OneOf("outcome", append(kindNames(), anyRefused)...); name {
	case "": // no filter
	case anyRefused:
		kinds = api.OutcomeKinds[1:] // all except event.Accepted
	default:
		i := slices.Index(kindNames(), name)
		kinds = []event.Kind{api.OutcomeKinds[i]}
	}

	if call.Params.Text("cursor") != "" {
		before = int64(call.Params.Version("cursor", 0))
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	respond := func(ctx context.Context, outcomes []wire.Outcome, more bool) error {
		list := api.CommandList{Items: make([]api.Attempt, 0, len(outcomes))}
		for _, o := range outcomes {
			list.Items = append(list.Items, attemptOf(o, h.disclosedRefs(ctx, o)))
		}

		if more {
			list.Cursor = strconv.FormatInt(outcomes[len(outcomes)-1].CommandOffset, 10)
		}

		return call.WriteTagged("", list)
	}
	q := reads.OutcomesQuery{Stream: call.PathStream(), Kinds: kinds, Before: before, Limit: limit}
	return h.service.ReadOutcomes(call.Request.Context(), req, q, respond)
}

// attemptOf converts an outcome into an item of a CommandList. events are the events that the caller may see.
func attemptOf(outcome wire.Outcome, events []api.EventRef) api.Attempt {
	out := api.Attempt{
		CommandID:     outcome.CommandID,
		Command:       outcome.Command,
		Outcome:       outcome.Kind.String(),
		Replayed:      outcome.Replayed,
		Uncompared:    outcome.Uncompared,
		Version:       int64(outcome.Version),
		Offset:        outcome.CommandOffset,
		RecordedTime:  api.FormatTime(outcome.RecordedTime),
		Principal:     outcome.Principal,
		CorrelationID: outcome.CorrelationID,
		Assignment:    api.AssignmentOf(outcome.Variant),
		Events:        events,
	}
	if outcome.Kind != event.Accepted {
		problem := api.ProblemOfOutcome(outcome)
		out.Code = cmp.Or(outcome.Code, problem.Code)
		out.Detail = wire.Explain(problem.Detail, outcome.Fields)
	}

	return out
}

// outcomeParams are the query parameters of ListOutcomes.
var outcomeParams = []api.Param{
	api.ChoiceParam("outcome",
		"Only commands with this outcome. The value refused selects all outcomes except accepted.",
		append(kindNames(), anyRefused)...),
	api.LimitParam,
	api.CursorParam,
}

// getOutcome is GET /v1/{aggregates}/{id}/commands/{commandId}: the response that the command received, or would have
// received if its sender had waited for it.
func (h *Handler) getOutcome(call *api.Call) error {
	commandID := commandIDOf(call.Vars["commandId"])
	if wire.CheckCommandID(commandID) != nil {
		return api.Malformed("commandId", "it must be 1 to 64 printable ASCII characters")
	}

	withContent := call.Params.OneOf("content", "true") != ""
	attempt := readstore.Attempt{CommandID: commandID}
	if call.Params.Has("offset") {
		attempt.Offset = new(int64(call.Params.Version("offset", 0)))
	}

	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	respond := func(ctx context.Context, o wire.Outcome) error {
		return h.writeOutcome(ctx, call, req, o, withContent)
	}
	return h.service.ReadOutcome(call.Request.Context(), req, call.PathStream(), attempt, respond)
}

// writeOutcome responds with a recorded outcome. If withContent is true, the response includes the command itself.
func (h *Handler) writeOutcome(
	ctx context.Context,
	call *api.Call,
	req reads.Request,
	outcome wire.Outcome,
	withContent bool,
) error {
	state, err := h.disclosedState(ctx, call, req, outcome)
	if err != nil {
		return err
	}

	resp := h.disclosedResponse(ctx, outcome, state)
	var sent *api.Sent
	if withContent {
		sent = h.readSent(ctx, call, outcome)
	}

	if resp.accepted != nil {
		resp.accepted.Sent = sent
		if !outcome.Position.IsZero() {
			call.Writer.Header().Set("Cqrs-Position", outcome.Position.String())
		}

		return call.WriteJSON(http.StatusOK, resp.accepted)
	}

	resp.problem.TraceID = call.Trace.TraceID
	resp.problem.Instance = call.Request.URL.EscapedPath()
	resp.problem.Sent = sent
	return call.WriteJSON(http.StatusOK, resp.problem)
}

// readSent returns the command that an outcome belongs to. It returns nil if the log no longer contains the command in
// a readable form, or if the caller may not see the history.
func (h *Handler) readSent(ctx context.Context, call *api.Call, outcome wire.Outcome) *api.Sent {
	if h.cfg.Commands == nil {
		return nil
	}

	// A transaction has an outcome in each stream that it changed, but its body is shown only in the stream that it
	// was sent to. If this aggregate type does not have the command, the transaction was sent to another type.
	_, isOfAggregate := call.Aggregate.CommandOf(outcome.Command)
	if outcome.Command != "" && outcome.Boundary != "" && !isOfAggregate {
		return nil
	}

	if permitted, err := h.service.CanSeeHistory(ctx, call.PathStream()); err != nil || !permitted {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
	defer cancel()
	command, err := h.cfg.Commands.Sent(ctx, outcome)
	if err != nil {
		if !errors.Is(err, event.ErrNotFound) {
			h.cfg.Logger.Warn("a command cannot be read from the log",
				"aggregate", outcome.Aggregate, "command", outcome.CommandID, "error", err)
		}

		return nil
	}

	// The transaction may also have been sent to another stream of the same type.
	if outcome.Boundary != "" && command.Stream != outcome.Stream {
		return nil
	}

	out := &api.Sent{
		Type:          command.Type,
		Time:          api.FormatTime(command.At),
		Principal:     outcome.Principal,
		CorrelationID: command.CorrelationID,
		Metadata:      command.Metadata,
		Data:          api.Null,
	}
	if h.logHasPersonalData(call.Aggregate) {
		out.Withheld = withheldBody
		return out
	}

	if body, err := call.Aggregate.Codec.DecodeCommand(command.Type, command.ContentType, command.Data); err == nil {
		if text, err := call.Aggregate.Codec.JSON(body); err == nil {
			out.Data = text
		}
	}

	return out
}

// refsOf returns the references to an outcome's events, in the form of the API.
func refsOf(o *wire.Outcome) []api.EventRef {
	refs := make([]api.EventRef, len(o.Events))
	for i, e := range o.Events {
		refs[i] = api.EventRef{
			Type:      e.Type,
			Sequence:  int64(e.Version),
			Aggregate: e.Aggregate,
			Stream:    string(e.Stream),
		}
	}

	return refs
}
