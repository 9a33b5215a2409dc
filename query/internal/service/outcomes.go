package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// This file decides which outcomes a caller sees. The permission to read a stream is not enough, because any caller can
// send a command to any stream, and because the outcome of a transaction also describes other streams.

// ReadOutcomes passes a page of the outcomes that the caller may see to the callback, and reports to it whether more
// pages follow. The callback's context holds the query's quota, so the callback can read further data. ReadOutcomes
// needs the permission ReadHistory.
func (s *Service) ReadOutcomes(
	ctx context.Context,
	req reads.Request,
	q reads.OutcomesQuery,
	callback func(ctx context.Context, outcomes []wire.Outcome, more bool) error,
) (err error) {
	ctx, read, scope, err := s.beginHistoryRead(ctx, req, q.Stream)
	if err != nil {
		return err
	}
	defer read.End(&err)

	sender := s.senderFilter(ctx, q.Stream.Type)
	outcomes, more, err := s.cfg.History.Outcomes(ctx, q.Stream.Type.Name, q.Stream.ID, q.Kinds, q.Before, q.Limit,
		sender)
	if err != nil {
		return err
	}

	// Outcomes and events are projected separately, so the page may be ahead of the event with which the caller left.
	isVisible, err := s.isInScope(ctx, q.Stream, scope, latestVersion(outcomes))
	if err != nil {
		return err
	}
	if !isVisible {
		return event.ErrNotFound
	}

	if err := read.Confirm(); err != nil { // the callback may send a response
		return err
	}

	return callback(ctx, outcomes, more)
}

// latestVersion returns the highest version of a stream that its outcomes report, or 0 if there are no outcomes.
func latestVersion(outcomes []wire.Outcome) (version event.Version) {
	for _, outcome := range outcomes {
		version = max(version, outcome.Version)
	}

	return version
}

// ReadOutcome passes the outcome of one command to the callback, or returns reads.ErrNoOutcome. The callback's context
// holds the query's quota, so the callback can read further data. ReadOutcome needs the permission Read.
func (s *Service) ReadOutcome(
	ctx context.Context,
	req reads.Request,
	stream reads.Stream,
	attempt readstore.Attempt,
	callback func(ctx context.Context, outcome wire.Outcome) error,
) (err error) {
	scope, err := s.cfg.Guard.RequireScope(ctx, req.Origin, access.Read.Action(stream.Type))
	if err != nil {
		return err
	}

	ctx, read, err := s.beginStreamRead(ctx, req, s.historyModel(stream.Type.Name), stream, scope)
	if err != nil {
		return err
	}
	defer read.End(&err)

	caller := stream.Type.Caller(principal.FromContext(ctx))
	outcome, err := s.cfg.History.Outcome(ctx, stream.Type.Name, stream.ID, attempt, caller.String())
	if isNotFound(err) {
		return reads.ErrNoOutcome
	}
	if err != nil {
		return err
	}

	isVisible, err := s.canSeeOutcome(ctx, stream, outcome, scope)
	if err != nil {
		return err
	}
	if !isVisible {
		return reads.ErrNoOutcome
	}

	if err := read.Confirm(); err != nil { // the callback may send a response
		return err
	}

	return callback(ctx, outcome)
}

// senderFilter returns the caller's name as outcomes record it. A command that appended no events is visible only to
// its sender, so the history is filtered by this name. The result is "" (no filter) if the caller may see the history
// of all streams.
//
// Anonymous callers cannot be distinguished. Their commands are recorded without a sender, so the name of an anonymous
// caller matches no command.
func (s *Service) senderFilter(ctx context.Context, typ *aggregates.Type) string {
	caller := typ.Caller(principal.FromContext(ctx))
	if s.cfg.Guard.Scope(caller, access.ReadHistory.Action(typ)).IsAll() {
		return ""
	}

	return caller.String()
}

// canSeeOutcome reports whether the caller may know of a command to a stream. The scope is that of the permission
// Read.
func (s *Service) canSeeOutcome(
	ctx context.Context, stream reads.Stream, outcome wire.Outcome, scope policy.Scope,
) (bool, error) {
	isDeleted, err := s.isDeleted(ctx, stream)
	if err != nil {
		return false, err
	}

	// Senders may see the commands that they have sent to the stream. A transaction is also recorded for the other
	// streams that it has changed, which its sender may not be allowed to read.
	isSender := outcome.Principal == stream.Type.Caller(principal.FromContext(ctx)).String()
	isStep := hasTransactionEvents(outcome) && outcome.Events[0].Aggregate == ""
	isOwn := isSender && !isStep
	if isOwn || isDeleted {
		return isOwn, nil
	}

	sender := s.senderFilter(ctx, stream.Type)
	if sender != "" && len(outcome.Events) == 0 {
		return false, nil
	}

	return s.isInScope(ctx, stream, scope, outcome.Version)
}

// hasTransactionEvents reports whether an outcome from the history belongs to a transaction that appended events. Such
// a transaction has an outcome for each stream. In the outcome of its target (the stream that it was sent to), the
// events name their streams. The outcomes of the other streams can be recognized only by the field Command.
func hasTransactionEvents(outcome wire.Outcome) bool {
	if len(outcome.Events) == 0 {
		return false
	}

	return outcome.Events[0].Aggregate != "" || (outcome.Command != "" && !outcome.Replayed)
}

// CanSeeStreamOf reports whether the caller has a permission for the stream of an outcome. The state that has just
// arrived with the outcome decides. Without such a state, the current state in the history decides. An error counts as
// a denial.
func (s *Service) CanSeeStreamOf(ctx context.Context, outcome wire.Outcome, permission access.Permission) bool {
	stream := reads.Stream{Type: s.cfg.Guard.Aggregate(outcome.Aggregate), ID: outcome.Stream}
	if stream.Type == nil {
		return false
	}

	scope := s.cfg.Guard.ScopeOf(ctx, stream.Type, permission)
	if scope.ContainsInEveryState(stream.Type, stream.ID) {
		return true
	}
	if scope.IsNone() || !hasState(outcome) {
		return false
	}

	isVisible, _ := usercode.CatchResult(func() (bool, error) {
		if outcome.State == nil {
			ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
			defer cancel()
			return s.isInScope(ctx, stream, scope, outcome.Version)
		}

		state, err := stream.Type.Codec.DecodeState(outcome.State)
		if err != nil {
			return false, err
		}

		return scope.ContainsStream(stream.Type, stream.ID, state)
	})
	return isVisible
}

// hasState reports whether a command was decided on the state of an existing stream, or has created the stream.
func hasState(outcome wire.Outcome) bool {
	isDecided := outcome.Kind != event.Invalid && outcome.Kind != event.Denied
	return outcome.Version > 0 && isDecided && !outcome.Restricted
}

// StateOfOutcome returns the state that arrived with an outcome. If the state was too large for that, it is read from
// the history. The result is nil if there is no state, if the history does not contain the state within
// reads.LookupTimeout, or if the caller may not read the stream in that state.
func (s *Service) StateOfOutcome(ctx context.Context, typ *aggregates.Type, outcome wire.Outcome) (any, error) {
	state, err := s.loadState(ctx, typ, outcome)
	if err != nil || state == nil {
		return nil, err
	}

	isVisible, err := s.cfg.Guard.ScopeOf(ctx, typ, access.Read).ContainsStream(typ, outcome.Stream, state)
	if !isVisible {
		return nil, err
	}

	return state, nil
}

// loadState implements StateOfOutcome, but checks no permissions.
func (s *Service) loadState(ctx context.Context, typ *aggregates.Type, outcome wire.Outcome) (any, error) {
	if !hasState(outcome) {
		return nil, nil
	}

	if outcome.State != nil {
		state, err := typ.Codec.DecodeState(outcome.State)
		if errors.Is(err, wire.ErrUnknownField) {
			return nil, nil // the outcome is valid without the state of another release
		}
		if err != nil {
			return nil, fmt.Errorf("state in the outcome of %s/%s: %w", typ.Name, outcome.Stream, err)
		}

		return state, nil
	}

	if s.cfg.History == nil {
		return nil, nil
	}

	snapshot, err := s.lookUpState(ctx, typ, outcome)
	if err != nil {
		// The command has its outcome regardless, so this is not an error for the caller.
		s.cfg.Logger.Warn("a state that did not come with its outcome could not be read from the history",
			"aggregate", typ.Name, "stream", outcome.Stream, "version", int64(outcome.Version), "error", err)
	}

	return snapshot.State, nil
}

// lookUpState reads the state at the outcome's version from the history, within reads.LookupTimeout.
func (s *Service) lookUpState(
	ctx context.Context, typ *aggregates.Type, outcome wire.Outcome,
) (aggregates.Snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
	defer cancel()
	if err := s.waitForHistory(ctx, outcome.Position); err != nil {
		return aggregates.Snapshot{}, err
	}

	return s.cfg.History.State(ctx, typ.Name, outcome.Stream, readstore.At{Version: outcome.Version})
}

// EventOfOutcome returns outcome.Events[index] with its body. An event can contain data that the view of its aggregate
// hides, so the caller needs the permission ReadHistory. The outcome lacks the body if the body is large or the command
// was repeated. The event is then read from the history. The result is nil without the permission, or if the history
// does not contain the event within reads.LookupTimeout.
func (s *Service) EventOfOutcome(ctx context.Context, outcome wire.Outcome, index int) *readstore.Event {
	if !s.CanSeeStreamOf(ctx, outcome, access.ReadHistory) {
		return nil
	}

	typ := s.cfg.Guard.Aggregate(outcome.Aggregate)
	if outcome.Bodies != nil {
		stored := readstore.Event{Recorded: event.Recorded{Envelope: *outcome.Envelope(index)}}
		stored.Body, stored.Err = typ.Codec.DecodeEvent(&stored.Envelope)
		return &stored
	}

	if s.cfg.History == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
	defer cancel()
	if err := s.waitForHistory(ctx, outcome.Position); err != nil {
		return nil
	}

	// Read one event, starting after the previous version.
	found, _, err := s.cfg.History.Events(ctx, typ.Name, outcome.Stream, outcome.Events[index].Version-1, 1)
	if err != nil || len(found) == 0 {
		return nil
	}

	return &found[0]
}

// Followed is readstore.History.Followed. It checks no permissions, so pass each outcome to CanSeeStreamOf.
func (s *Service) Followed(ctx context.Context, cause wire.Outcome, eventTypes []string) ([]wire.Outcome, error) {
	return s.cfg.History.Followed(ctx, cause, eventTypes)
}

// RecordedState returns the state after a recorded command, or the state in which the command was refused. That is
// an earlier state of the stream, so callers other than the sender need the permission ReadHistory. The result is nil
// without that permission, if the caller may not read the stream now, and if the state is unknown.
func (s *Service) RecordedState(
	ctx context.Context, req reads.Request, stream reads.Stream, outcome wire.Outcome,
) (any, error) {
	if outcome.Principal != s.senderFilter(ctx, stream.Type) {
		isPermitted, err := s.CanSeeHistory(ctx, stream)
		if err != nil || !isPermitted {
			return nil, err
		}
	}

	wasDecided := outcome.Kind == event.Accepted || outcome.Kind == event.Rejected || outcome.Kind == event.Conflict
	if outcome.Version == 0 || !wasDecided {
		return nil, nil
	}

	isDeadLettered, err := s.cfg.DeadLetters.IsDeadLettered(ctx, readstore.HistoryModel.Name, outcome.Aggregate,
		outcome.Stream)
	if err != nil {
		return nil, err
	}

	if isDeadLettered {
		markStale(req)
		return nil, nil
	}

	// Outcomes and events are projected separately, so the events may not be in the history yet.
	waitCtx, cancel := context.WithTimeout(ctx, cmp.Or(req.Timeout, reads.DefaultWait))
	defer cancel()
	if err := s.waitForHistory(waitCtx, outcome.Position); err != nil {
		return nil, err
	}

	snapshot, err := s.cfg.History.State(ctx, outcome.Aggregate, outcome.Stream, readstore.At{Version: outcome.Version})
	if isUnreadable(err) || errors.Is(err, readstore.ErrDeleted) {
		return nil, nil // the outcome is known regardless
	}
	if err != nil {
		return nil, err
	}

	// The current relations decide, so a sender who has left them since does not get the state again.
	scope := s.cfg.Guard.ScopeOf(ctx, stream.Type, access.Read)
	isVisible, err := s.isInScope(ctx, stream, scope, 0)
	if isUnreadable(err) {
		return nil, nil
	}
	if !isVisible {
		return nil, err
	}

	// A sender who has joined since did not get this state with the response, and needs ReadHistory like anybody else.
	if wasVisible, _ := scope.ContainsStream(stream.Type, stream.ID, snapshot.State); !wasVisible {
		isPermitted, err := s.CanSeeHistory(ctx, stream)
		if !isPermitted {
			return nil, err
		}
	}

	return snapshot.State, nil
}

// isUnreadable reports whether err is caused by an event that this release cannot read.
func isUnreadable(err error) bool {
	_, ok := errors.AsType[*readstore.EventError](err)
	return ok
}

// waitForHistory waits until the history includes the command at the position.
func (s *Service) waitForHistory(ctx context.Context, position event.Position) error {
	_, err := s.cfg.Progress[readstore.HistoryModel.Name].Wait(ctx, []event.Position{position})
	return err
}
