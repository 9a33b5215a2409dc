package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// History reads events, outcomes and states. *readstore.History implements it, and documents the methods.
type History interface {
	Summary(ctx context.Context, types []*aggregates.Type) (readstore.Summary, error)
	Refusals(ctx context.Context, filter readstore.RefusalFilter) (readstore.Refusals, error)
	Events(
		ctx context.Context,
		aggregate string,
		stream event.StreamID,
		after event.Version,
		limit int,
	) ([]readstore.Event, bool, error)
	LastPage(
		ctx context.Context,
		aggregate string,
		stream event.StreamID,
		before event.Version,
		limit int,
	) (event.Version, error)
	Outcome(
		ctx context.Context,
		aggregate string,
		stream event.StreamID,
		attempt readstore.Attempt,
		caller string,
	) (wire.Outcome, error)
	NewestRelated(
		ctx context.Context,
		correlation string,
		aggregates []string,
		cursor string,
		limit int,
	) (readstore.Page[readstore.Event], error)
	Outcomes(
		ctx context.Context,
		aggregate string,
		stream event.StreamID,
		kinds []event.Kind,
		before int64,
		limit int,
		sender string,
	) ([]wire.Outcome, bool, error)
	Related(
		ctx context.Context,
		correlation string,
		aggregates []string,
		cursor string,
		limit int,
	) (readstore.Page[readstore.Event], error)
	IsDeleted(ctx context.Context, aggregate string, stream event.StreamID) (bool, error)
	RefusedCommands(ctx context.Context, id string, aggregates []string) ([]wire.Outcome, error)
	Followed(ctx context.Context, cause wire.Outcome, eventTypes []string) ([]wire.Outcome, error)
	State(ctx context.Context, aggregate string, stream event.StreamID, at readstore.At) (aggregates.Snapshot, error)
}

// FindStream returns the Stream with an ID. It returns event.ErrConfig if the aggregate type cannot be queried, and
// event.ErrInvalid if the ID is invalid.
func (s *Service) FindStream(aggregate string, id event.StreamID) (reads.Stream, error) {
	typ := s.cfg.Guard.Aggregate(aggregate)
	if typ == nil {
		return reads.Stream{}, fmt.Errorf("%w: the application has no aggregate %s; add it with cqrsflow.Aggregate",
			event.ErrConfig, aggregate)
	}

	if err := event.CheckStreamID(id); err != nil {
		return reads.Stream{}, err
	}

	return reads.Stream{Type: typ, ID: id}, nil
}

// CurrentState returns the current state of a stream. It needs the permission Read.
func (s *Service) CurrentState(
	ctx context.Context, req reads.Request, stream reads.Stream,
) (_ aggregates.Snapshot, err error) {
	scope, err := s.cfg.Guard.RequireScope(ctx, req.Origin, access.Read.Action(stream.Type))
	if err != nil {
		return aggregates.Snapshot{}, err
	}

	ctx, read, err := s.beginStreamRead(ctx, req, s.historyModel(stream.Type.Name), stream, scope)
	if err != nil {
		return aggregates.Snapshot{}, err
	}
	defer read.End(&err)

	snapshot, readErr := s.existingState(ctx, stream, readstore.At{})
	if err := s.checkInScope(ctx, stream, scope); err != nil {
		return aggregates.Snapshot{}, err
	}
	if readErr != nil {
		return aggregates.Snapshot{}, s.ReportMissing(ctx, req, readstore.HistoryModel.Name, stream, readErr)
	}

	// The caller may have joined after the read. The state is then an earlier one, which Read does not permit.
	if wasVisible, _ := scope.ContainsStream(stream.Type, stream.ID, snapshot.State); !wasVisible {
		return aggregates.Snapshot{}, event.ErrNotFound
	}

	if err := s.reportStale(ctx, req, readstore.HistoryModel.Name, stream); err != nil {
		return aggregates.Snapshot{}, err
	}

	return snapshot, nil
}

// StateAt returns the state of a stream at a version or time. At most one field of the readstore.At may be set, and the
// zero value selects the current state. StateAt always needs the permission ReadHistory.
func (s *Service) StateAt(
	ctx context.Context, req reads.Request, stream reads.Stream, at readstore.At,
) (_ aggregates.Snapshot, err error) {
	if err := checkPointInTime(at); err != nil {
		return aggregates.Snapshot{}, err
	}

	ctx, read, scope, err := s.beginHistoryRead(ctx, req, stream)
	if err != nil {
		return aggregates.Snapshot{}, err
	}
	defer read.End(&err)

	snapshot, readErr := s.existingState(ctx, stream, at)
	if err := s.checkInScope(ctx, stream, scope); err != nil {
		return aggregates.Snapshot{}, err
	}
	if readErr != nil {
		return aggregates.Snapshot{}, s.ReportMissing(ctx, req, readstore.HistoryModel.Name, stream, readErr)
	}

	if at.Version != 0 && req.Observer == nil { // later events cannot change the state at a version
		return snapshot, nil
	}

	if err := s.reportStale(ctx, req, readstore.HistoryModel.Name, stream); err != nil {
		return aggregates.Snapshot{}, err
	}

	return snapshot, nil
}

// existingState is History.State, except that a stream with only refusals is not found.
func (s *Service) existingState(
	ctx context.Context, stream reads.Stream, at readstore.At,
) (aggregates.Snapshot, error) {
	snapshot, err := s.cfg.History.State(ctx, stream.Type.Name, stream.ID, at)
	if err == nil && aggregates.IsAbsent(snapshot.State) {
		return aggregates.Snapshot{}, fmt.Errorf("stream %s/%s: %w", stream.Type.Name, stream.ID, event.ErrNotFound)
	}

	return snapshot, err
}

// checkPointInTime verifies that at most one field of the readstore.At is set.
func checkPointInTime(at readstore.At) error {
	const message = "only one of version, recordedAt and effectiveAt can be given"
	hasVersion := at.Version != 0
	hasRecordedAt := !at.RecordedAt.IsZero()
	if hasVersion && hasRecordedAt {
		return invalidArgument("recordedAt", message)
	}
	if !at.EffectiveAt.IsZero() && (hasVersion || hasRecordedAt) {
		return invalidArgument("effectiveAt", message)
	}

	return nil
}

// Events returns a page of a stream's events, and whether more follow. It needs the permission ReadHistory.
func (s *Service) Events(
	ctx context.Context, req reads.Request, q reads.EventsQuery,
) (_ []readstore.Event, _ bool, err error) {
	if err := checkLimit(q.Limit); err != nil {
		return nil, false, err
	}

	ctx, read, scope, err := s.beginHistoryRead(ctx, req, q.Stream)
	if err != nil {
		return nil, false, err
	}
	defer read.End(&err)

	events, more, readErr := s.readEvents(ctx, q)
	if err := s.checkInScope(ctx, q.Stream, scope); err != nil {
		return nil, false, err
	}
	if readErr != nil {
		return nil, false, s.ReportMissing(ctx, req, readstore.HistoryModel.Name, q.Stream, readErr)
	}

	if err := s.reportStale(ctx, req, readstore.HistoryModel.Name, q.Stream); err != nil {
		return nil, false, err
	}

	return events, more, nil
}

// readEvents reads the page for Events. It checks no permissions.
func (s *Service) readEvents(
	ctx context.Context, q reads.EventsQuery,
) (events []readstore.Event, more bool, err error) {
	after := q.After
	if q.LastPage || q.NewestFirst {
		beforeLastPage, err := s.cfg.History.LastPage(ctx, q.Stream.Type.Name, q.Stream.ID, q.Before, q.Limit)
		if err != nil {
			return nil, false, err
		}

		after = max(after, beforeLastPage)
	}

	events, more, err = s.cfg.History.Events(ctx, q.Stream.Type.Name, q.Stream.ID, after, q.Limit)
	if err != nil || !q.NewestFirst {
		return events, more, err
	}

	// The page was read forwards, so it may extend beyond Before.
	events = slices.DeleteFunc(events, func(e readstore.Event) bool { return q.Before > 0 && e.Version >= q.Before })
	slices.Reverse(events)
	hasOlderEvents := after > q.After && len(events) > 0
	return events, hasOlderEvents, nil
}

// RelatedQuery selects a page of the events that have one correlation ID, from all streams.
type RelatedQuery struct {
	// Correlation is a correlation ID, or the ID of a command.
	Correlation string
	// Cursor comes from the previous page. It is empty for the first page.
	Cursor string
	// Limit is the maximum number of events.
	Limit int
	// NewestFirst reverses the order, which is otherwise the order of recording.
	NewestFirst bool
}

// RelatedPage is the result of a RelatedQuery.
type RelatedPage struct {
	readstore.Page[readstore.Event]
	// Refused contains the outcomes of the commands that were refused. It is set only on the first page.
	Refused []wire.Outcome
}

// RelatedEvents returns a page of the events with a correlation ID. It covers only the aggregate types whose whole
// history the caller may see.
func (s *Service) RelatedEvents(ctx context.Context, req reads.Request, q RelatedQuery) (_ RelatedPage, err error) {
	visible, err := s.cfg.Guard.VisibleHistories(ctx, req.Origin)
	if err != nil {
		return RelatedPage{}, err
	}

	ctx, read, err := s.BeginRead(ctx, req, s.historyModel(visible...))
	if err != nil {
		return RelatedPage{}, err
	}
	defer read.End(&err)

	readPage := s.cfg.History.Related
	if q.NewestFirst {
		readPage = s.cfg.History.NewestRelated
	}

	page, err := readPage(ctx, q.Correlation, visible, q.Cursor, q.Limit)
	if err != nil {
		return RelatedPage{}, err
	}
	if q.Cursor != "" {
		return RelatedPage{Page: page}, nil
	}

	refused, err := s.cfg.History.RefusedCommands(ctx, q.Correlation, visible)
	if err != nil {
		return RelatedPage{}, err
	}

	return RelatedPage{Page: page, Refused: refused}, nil
}

// historyModel returns the read model of the history, limited to the aggregate types that a query reads.
func (s *Service) historyModel(aggregateNames ...string) readstore.Model {
	model := readstore.Model{Name: readstore.HistoryModel.Name}
	for _, name := range aggregateNames {
		model.Aggregates = append(model.Aggregates, s.cfg.Guard.Aggregate(name).Log())
	}

	return model
}

// beginHistoryRead is BeginRead for the history of a stream. It also returns the scope of the permission ReadHistory.
// The caller must pass the scope to checkInScope after it has read.
func (s *Service) beginHistoryRead(
	ctx context.Context, req reads.Request, stream reads.Stream,
) (context.Context, *ActiveRead, policy.Scope, error) {
	scope, err := s.cfg.Guard.RequireScope(ctx, req.Origin, access.ReadHistory.Action(stream.Type))
	if err != nil {
		return nil, nil, scope, err
	}

	ctx, read, err := s.beginStreamRead(ctx, req, s.historyModel(stream.Type.Name), stream, scope)
	return ctx, read, scope, err
}

// reportStale notifies the request's Observer if a projection has dead-lettered the stream. A request that has
// positions but no Observer gets query.ErrBehind, because its caller would otherwise take the result for current.
func (s *Service) reportStale(ctx context.Context, req reads.Request, projection string, stream reads.Stream) error {
	if req.Observer == nil && len(req.After) == 0 {
		return nil
	}

	isDeadLettered, err := s.cfg.DeadLetters.IsDeadLettered(ctx, projection, stream.Type.Name, stream.ID)
	if err != nil || !isDeadLettered {
		return err
	}

	if req.Observer == nil {
		return fmt.Errorf("%w: %s has dead letters of this stream; see `jobs list --consumer %s`",
			query.ErrBehind, projection, projection)
	}

	req.Observer.Stale()
	return nil
}

// ReportMissing returns readErr, the error of a read. If the stream was not found because the projection has
// dead-lettered it, ReportMissing also reports that, as reportStale does.
func (s *Service) ReportMissing(
	ctx context.Context, req reads.Request, projection string, stream reads.Stream, readErr error,
) error {
	if !isNotFound(readErr) {
		return readErr
	}

	if err := s.reportStale(ctx, req, projection, stream); err != nil {
		return err
	}

	return readErr
}

// isNotFound reports whether err means that something does not exist at all.
func isNotFound(err error) bool {
	return errors.Is(wire.OneCategory(err), event.ErrNotFound) && !errors.Is(err, query.ErrNotYet)
}
