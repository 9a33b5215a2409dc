package api

import (
	"bytes"
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/producer"
)

// answer is an outcome as callers see it. Exactly one field is set.
type answer struct {
	accepted *Accepted
	problem  *Problem
}

// answerOf turns an outcome into the answer to its command. The state is JSON, possibly null.
func answerOf(o event.Outcome, state []byte) answer {
	if o.Kind == event.Accepted {
		a := &Accepted{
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

func problemOfOutcome(o event.Outcome) *Problem {
	code := map[event.Kind]string{
		event.Rejected: codeRejected,
		event.Conflict: codeConflict,
		event.Denied:   codeDenied,
		event.Invalid:  codeInvalid,
	}[o.Kind]
	if code == "" {
		return problem(codeInternal, "This version of the server does not know the kind of the outcome.")
	}

	if o.Kind == event.Invalid {
		switch o.Code {
		case codeReused, codeUnknownCommand, codeMalformedCommand, codeWrongPartition, codeEventTooLarge,
			codeNoTenant, codeStepOnly:
			code = o.Code
		}
	}

	// the aggregate failed; no rule refused the command
	if o.Kind == event.Rejected && o.Code == producer.CodeInternal {
		code = codeInternal
	}
	if o.Kind == event.Rejected && o.Code == codeOutsideBoundary {
		code = o.Code
	}
	if o.Kind == event.Denied && o.Code == producer.CodePrincipalExpired { // it waited too long in this process
		return problem(codeUnavailable, o.Message).with("Retry-After", "1")
	}

	p := problem(code, o.Message)
	if o.Code != "" {
		p.Code = o.Code
	}

	return p
}

// stateOf renders the state after a command, or the one that refused it. It is null for callers who may send commands
// to the stream but not read it.
func (a *API) stateOf(ctx context.Context, t *aggregates.Type, o event.Outcome) []byte {
	return a.shown(ctx, t, o, func() (any, error) { return a.service.StateOfOutcome(ctx, t, o) })
}

// streamsOf renders the other streams of a transaction. It leaves out those that the caller may not read.
func (a *API) streamsOf(ctx context.Context, o event.Outcome) (out []StreamState) {
	if len(o.Streams) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, queryservice.LookupTimeout) // for all that have to be read from the history
	defer cancel()
	for _, s := range o.Streams {
		t := a.service.Aggregate(s.Aggregate)
		if t == nil {
			continue
		}

		one := o
		one.Aggregate = s.Aggregate
		one.Stream = s.Stream
		one.Version = s.Version
		one.State = s.State
		if state := a.stateOf(ctx, t, one); !bytes.Equal(state, null) {
			out = append(out, StreamState{Aggregate: s.Aggregate, Stream: string(s.Stream), State: state})
		}
	}

	return out
}

// shown is stateOf for the state that load returns. It is null if that fails or cannot be rendered: the command has its
// outcome, and a caller who got an error instead would send it again.
func (a *API) shown(ctx context.Context, t *aggregates.Type, o event.Outcome, load func() (any, error)) []byte {
	text, err := queryservice.CatchPanic(func() ([]byte, error) {
		state, err := load()
		if err != nil || state == nil {
			return null, err
		}
		if !a.service.CanSee(ctx, queryservice.Stream{Type: t, ID: o.Stream}, queryservice.Read, state) {
			return null, nil
		}

		return StateJSON(t, o.Stream, o.Version, state)
	})
	if err != nil {
		a.cfg.Logger.Error("a state cannot be shown; the response has the outcome without it",
			"aggregate", t.Name, "stream", o.Stream, "version", int64(o.Version), "error", err)
		return null
	}

	return text
}

// refused stands for all outcomes but the first.
const refused = "refused"

// outcomeKinds are the kinds of outcomes that a command can have.
var outcomeKinds = []event.Kind{event.Accepted, event.Rejected, event.Conflict, event.Denied, event.Invalid}

func kindNames() (names []string) {
	for _, k := range outcomeKinds {
		names = append(names, k.String())
	}

	return names
}

// listCommands is GET /v1/{aggregates}/{id}/commands: the commands that were sent to the stream, accepted or not,
// as far as the caller may see them.
func (a *API) listCommands(c *call) error {
	limit := c.params.limit()
	before := int64(math.MaxInt64)
	var kinds []event.Kind
	switch name := c.params.oneOf("outcome", append(kindNames(), refused)...); name {
	case "":
	case refused:
		kinds = outcomeKinds[1:]
	default:
		kinds = outcomeKinds[slices.Index(kindNames(), name):][:1]
	}

	if c.params.text("cursor") != "" {
		before = int64(c.params.version("cursor", 0))
	}

	if err := c.params.err(); err != nil {
		return err
	}

	req, err := queryRequest(c)
	if err != nil {
		return err
	}

	respond := func(ctx context.Context, outcomes []event.Outcome, more bool) error {
		list := CommandList{Items: make([]Attempt, 0, len(outcomes))}
		for _, o := range outcomes {
			list.Items = append(list.Items, attemptOf(o, a.disclosedRefs(ctx, o)))
		}

		if more {
			list.Cursor = strconv.FormatInt(outcomes[len(outcomes)-1].CommandOffset, 10)
		}

		return c.writeTagged("", list)
	}
	q := queryservice.OutcomesQuery{Stream: c.pathStream(), Kinds: kinds, Before: before, Limit: limit}
	return a.service.ReadOutcomes(c.r.Context(), req, q, respond)
}

func attemptOf(o event.Outcome, events []EventRef) Attempt {
	out := Attempt{
		CommandID:     o.CommandID,
		Command:       o.Command,
		Outcome:       o.Kind.String(),
		Version:       int64(o.Version),
		RecordedTime:  stamp(o.RecordedTime),
		Principal:     o.Principal,
		CorrelationID: o.CorrelationID,
		Assignment:    assignmentOf(o.Variant),
		Events:        events,
	}
	if o.Kind != event.Accepted {
		p := problemOfOutcome(o)
		out.Code, out.Detail = p.Code, p.Detail
	}

	return out
}
