package app

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// redact removes from an outcome the data that the principal in ctx may not see, as the HTTP API does.
func (s *stages) redact(ctx context.Context, full wire.Outcome) wire.Outcome {
	historyHidden := func(ref event.Ref) bool {
		return !s.maySee(ctx, full.ForStream(full.AddressOf(ref)), access.ReadHistory)
	}
	streamHidden := func(stream wire.StreamState) bool {
		address := full.AddressOf(event.Ref{Aggregate: stream.Aggregate, Stream: stream.Stream})
		return !s.maySee(ctx, full.ForStream(address), access.Read)
	}
	eventHidden := func(ref event.Ref) bool {
		address := full.AddressOf(ref)
		return address != full.Address() && !s.maySee(ctx, full.ForStream(address), access.Read)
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

	if redacted.State != nil && !s.maySee(ctx, redacted, access.Read) {
		redacted.State = nil
	}

	return redacted
}

// mayReadInEveryState reports whether the principal in ctx may read a stream regardless of its state.
func (s *stages) mayReadInEveryState(ctx context.Context, stream event.Address) bool {
	aggregateType, known := s.program.Lookup(stream.Aggregate)
	return known && s.guard.ScopeOf(ctx, aggregateType, access.Read).ContainsInEveryState(aggregateType, stream.Stream)
}

// maySee reports whether the principal in ctx may perform the action on the stream of an outcome.
func (s *stages) maySee(ctx context.Context, outcome wire.Outcome, action access.Permission) bool {
	aggregateType, known := s.program.Lookup(outcome.Aggregate)
	if !known {
		return false
	}

	scope := s.guard.ScopeOf(ctx, aggregateType, action)
	if scope.ContainsInEveryState(aggregateType, outcome.Stream) {
		return true
	}
	if scope.IsNone() {
		return false
	}

	state, err := s.latestState(ctx, aggregateType, outcome)
	if err != nil {
		return false
	}

	contains, err := scope.ContainsStream(aggregateType, outcome.Stream, state)
	return err == nil && contains
}

// latestState returns a state of an outcome's stream that is at least as new as the outcome.
func (s *stages) latestState(ctx context.Context, aggregateType *aggregates.Type, outcome wire.Outcome) (any, error) {
	if outcome.State != nil {
		return aggregateType.Codec.DecodeState(outcome.State)
	}
	if outcome.Version == 0 || outcome.Restricted {
		return nil, event.ErrNotFound
	}

	// An outcome has no state if the state is large, or if the outcome comes from the history.
	pool, err := s.database()
	if err != nil {
		return nil, err
	}

	history := readstore.NewHistory(pool, s.cipher, aggregateType)
	stream := reads.Stream{Type: aggregateType, ID: outcome.Stream}
	return queryserver.LatestState(ctx, history, stream, outcome.Version)
}
