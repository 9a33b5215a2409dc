package api

import (
	"bytes"
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// This file decides which outcomes a caller sees, and which parts of them. The permission to read a stream is not
// enough: anybody can address a command to any stream, and a transaction's outcome describes other streams, too.

// senderFilter returns the caller's name as outcomes record it. The caller sees commands without events only if they
// have that sender. It returns "" for a caller who may see the history of all streams, and so every command.
//
// Anonymous callers cannot be told apart. Their commands are recorded without a sender, so their name matches none.
func (a *API) senderFilter(ctx context.Context, t *aggregates.Type) string {
	caller := t.Caller(principal.FromContext(ctx))
	if a.cfg.Access == nil || a.cfg.Access.Scope(caller, t.Plural+".history") == policy.All {
		return ""
	}

	return caller.String()
}

// maySeeOutcome reports whether the caller may know of a command to the request's stream. owner is the result of
// API.owner for reading that stream.
func (a *API) maySeeOutcome(ctx context.Context, c *call, o event.Outcome, owner string) (bool, error) {
	sender := a.senderFilter(ctx, c.aggregate)
	// A transaction is recorded for each stream that it has changed, including streams that its sender may not read.
	if sender != "" && o.Principal == sender && !hasTransactionEvents(o) {
		return true, nil
	}
	if sender != "" && len(o.Events) == 0 {
		return false, nil
	}

	return a.ownsStream(ctx, c, owner)
}

// hasTransactionEvents reports whether an outcome from the history is that of a transaction that appended events. At
// the subject, the events name their streams. At the other streams they do not, and only Command marks the transaction.
func hasTransactionEvents(o event.Outcome) bool {
	if len(o.Events) == 0 {
		return false
	}

	return o.Events[0].Aggregate != "" || o.Command != "" && !o.Replayed
}

// maySeeHistory reports whether the caller may see the events and earlier states of the request's stream.
func (a *API) maySeeHistory(ctx context.Context, c *call) (bool, error) {
	if a.cfg.Access == nil {
		return true, nil
	}

	caller := c.aggregate.Caller(principal.FromContext(ctx))
	scope := a.cfg.Access.Scope(caller, c.aggregate.Plural+".history")
	if scope == policy.Own && caller.ID != "" {
		return a.ownsStream(ctx, c, caller.ID)
	}

	return scope == policy.All, nil
}

// disclosedState returns the state after a recorded command. That is an earlier state of the stream, so callers other
// than the sender need the permission for the history.
func (a *API) disclosedState(ctx context.Context, c *call, o event.Outcome) ([]byte, error) {
	if o.Principal != a.senderFilter(ctx, c.aggregate) {
		permitted, err := a.maySeeHistory(ctx, c)
		if err != nil || !permitted {
			return null, err
		}
	}

	return a.stateAfter(ctx, c, o)
}

// disclosedAnswer is answerOf without the versions of streams that the caller may not read.
func (a *API) disclosedAnswer(ctx context.Context, o event.Outcome, state []byte) answer {
	ans := answerOf(o, state)
	if ans.accepted != nil {
		ans.accepted.Events = a.disclosedRefs(ctx, o)
		return ans
	}

	hasState := !bytes.Equal(state, null)
	if a.cfg.Access == nil || ans.problem.Version == nil || hasState || a.mayKnow(ctx, o, "read") {
		return ans
	}

	ans.problem.Version = nil
	if o.Kind == event.Conflict { // the processor's message has the version
		ans.problem.Detail = "The stream does not have the expected version."
	}

	return ans
}

// disclosedRefs returns the events of an outcome, without those in other streams that the caller may not read.
func (a *API) disclosedRefs(ctx context.Context, o event.Outcome) []EventRef {
	inOtherStream := func(r event.Ref) bool { return o.AddressOf(r) != o.Address() }
	if a.cfg.Access == nil || !slices.ContainsFunc(o.Events, inOtherStream) {
		return refsOf(&o)
	}

	ctx, cancel := context.WithTimeout(ctx, readWithin) // for all owners that have to be read from the history
	defer cancel()
	readable := map[event.Address]bool{o.Address(): true}
	for _, r := range o.Events {
		address := o.AddressOf(r)
		if _, checked := readable[address]; !checked {
			readable[address] = a.mayKnow(ctx, o.ForStream(address), "read")
		}
	}

	o.Events = slices.DeleteFunc(slices.Clone(o.Events), func(r event.Ref) bool { return !readable[o.AddressOf(r)] })
	return refsOf(&o)
}

// hideSubject removes the subject of a transaction from an event in another stream, unless the caller has sent the
// transaction or may read the subject. It loads no state, so an owner that only the state names does not count.
func (a *API) hideSubject(ctx context.Context, e *Event, in *event.Envelope) {
	subject := in.Transaction
	if a.cfg.Access == nil || e.Transaction == nil || subject.Aggregate == in.Aggregate && subject.Stream == in.Stream {
		return
	}

	if t := a.named(subject.Aggregate); t != nil {
		caller := principal.FromContext(ctx)
		if in.Principal == t.Caller(caller).String() || a.sees(caller, t, "read", subject.Stream, t.Initial()) {
			return
		}
	}

	e.Transaction = &Transaction{Type: subject.Type}
}
