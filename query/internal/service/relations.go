package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// This file makes sure that the current relations of a stream decide who sees it. A row of a list contains the state
// and the relations of one version, so one statement checks both. For the history, and for rows that are stale, the
// relations are computed from the stream's events.

// errStateUnknown means that the history cannot provide the current state of a stream, because it lacks events.
var errStateUnknown = fmt.Errorf("%w: the history has dead-lettered the stream", event.ErrNotFound)

// LatestState returns the current state of a stream in the history. It waits until the history has reached minVersion,
// which may be 0, or until ctx ends. If the history has dead-lettered the stream, the error wraps event.ErrNotFound.
func LatestState(
	ctx context.Context, history History, deadLetters DeadLetters, stream reads.Stream, minVersion event.Version,
) (any, error) {
	for {
		isDeadLettered, err := deadLetters.IsDeadLettered(ctx, readstore.HistoryModel.Name, stream.Type.Name, stream.ID)
		if err != nil {
			return nil, err
		}
		if isDeadLettered {
			return nil, errStateUnknown
		}

		snapshot, err := history.State(ctx, stream.Type.Name, stream.ID, readstore.At{})
		isMissing := isNotFound(err) && !errors.Is(err, readstore.ErrDeleted)
		isBehind := (err == nil || isMissing) && snapshot.Version < minVersion
		if !isBehind {
			return snapshot.State, err
		}

		if err := backoff.Sleep(ctx, historyRetryInterval); err != nil {
			return nil, fmt.Errorf("%w: the history of %s/%s has not reached version %d: %w",
				event.ErrUnavailable, stream.Type.Name, stream.ID, minVersion, err)
		}
	}
}

// isInScope reports whether a scope contains a stream in its current state, which must have at least minVersion. It
// reports false if the relations are unknown, because the history lacks events of the stream or has damaged ones, or
// because the function of a relation panics. An event of a newer release causes an error instead, because the owner of
// the stream must not be told that it does not exist.
func (s *Service) isInScope(
	ctx context.Context, stream reads.Stream, scope policy.Scope, minVersion event.Version,
) (bool, error) {
	if scope.ContainsInEveryState(stream.Type, stream.ID) {
		return true, nil
	}
	if scope.IsNone() || s.cfg.History == nil {
		return false, nil
	}

	state, err := LatestState(ctx, s.cfg.History, s.cfg.DeadLetters, stream, minVersion)
	unreadable, isUnreadable := errors.AsType[*readstore.EventError](err)
	isDamaged := isUnreadable && !unreadable.IsTooNew()
	if isDamaged || isNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	contains, err := scope.ContainsStream(stream.Type, stream.ID, state)
	if err != nil {
		s.cfg.Logger.Error("a stream is hidden because its relations are unknown", "error", err)
	}

	return contains, nil
}

// checkInScope returns event.ErrNotFound unless a scope contains a stream in its current state.
//
// Call it after reading from the history, not before. Otherwise, the caller could leave a relation between the check
// and the read, and would get events that were recorded after that.
func (s *Service) checkInScope(ctx context.Context, stream reads.Stream, scope policy.Scope) error {
	isVisible, err := s.isInScope(ctx, stream, scope, 0)
	if err == nil && !isVisible {
		return event.ErrNotFound
	}

	return err
}

// CanSeeHistory reports whether the caller may see the events and earlier states of a stream.
func (s *Service) CanSeeHistory(ctx context.Context, stream reads.Stream) (bool, error) {
	if isDeleted, err := s.isDeleted(ctx, stream); err != nil || isDeleted {
		return false, err
	}

	return s.isInScope(ctx, stream, s.cfg.Guard.ScopeOf(ctx, stream.Type, access.ReadHistory), 0)
}

// isDeleted reports whether a stream has been deleted. It needs no query for an aggregate type that is not deletable.
func (s *Service) isDeleted(ctx context.Context, stream reads.Stream) (bool, error) {
	if !stream.Type.Deletable || s.cfg.History == nil {
		return false, nil
	}

	return s.cfg.History.IsDeleted(ctx, stream.Type.Name, stream.ID)
}

// listCurrent returns a page of a list. If a stale row is in the filter's scope although its stream no longer is, the
// page, the total and the facets leave the row out.
func (s *Service) listCurrent(
	ctx context.Context, req reads.Request, list List, filter readstore.StateFilter,
) (readstore.Found, error) {
	found, err := list.States.List(ctx, filter)
	if err != nil || !found.MayBeStale || !filter.IsRestricted() {
		return found, err
	}

	stale, err := list.States.StaleRows(ctx, filter)
	if err != nil {
		return readstore.Found{}, err
	}

	filter.Except, err = s.findLeft(ctx, req, list, *filter.Scope, stale)
	if err != nil {
		return readstore.Found{}, err
	}
	if len(filter.Except) == 0 {
		return found, nil
	}

	return list.States.List(ctx, filter)
}

// checkRowsCurrent fails if a custom query could return a stale row whose stream is no longer in the scope. The query
// has its own SQL, so the row cannot be left out.
func (s *Service) checkRowsCurrent(
	ctx context.Context, req reads.Request, model readstore.Model, scope policy.Scope,
) error {
	if !scope.IsPartial() {
		return nil
	}

	i := slices.IndexFunc(s.cfg.Lists, func(list List) bool { return list.Name() == model.Name })
	if i < 0 {
		return s.checkProjectionCurrent(ctx, model, scope)
	}

	list := s.cfg.Lists[i]
	stale, err := list.States.StaleRows(ctx, readstore.StateFilter{Scope: &scope})
	if err != nil {
		return err
	}

	left, err := s.findLeft(ctx, req, list, scope, stale)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return fmt.Errorf("%w: the relations in the list %s are out of date until it is rebuilt, or its dead letters "+
			"are retried", event.ErrUnavailable, model.Name)
	}

	return nil
}

// checkProjectionCurrent is checkRowsCurrent for a projection. Its rows do not name their streams, so it fails if a
// dead letter of any stream may have taken rows out of the scope.
func (s *Service) checkProjectionCurrent(ctx context.Context, model readstore.Model, scope policy.Scope) error {
	if s.cfg.MissedChanges == nil {
		return nil
	}

	changes, err := s.cfg.MissedChanges(ctx, model)
	if err != nil || len(changes) == 0 {
		return err
	}

	// If no aggregate declares a relation, only the projection's handlers know which events change it.
	isUndeclared := func(relation string) bool {
		return !slices.ContainsFunc(s.cfg.Aggregates, func(typ *aggregates.Type) bool {
			_, isDeclared := typ.Relation(relation)
			return isDeclared && model.Reads(typ.Log())
		})
	}
	mayShrink := func(change readstore.MissedChange) bool { return change.MayShrink(scope) }
	if slices.ContainsFunc(scope.Relations(), isUndeclared) || slices.ContainsFunc(changes, mayShrink) {
		return fmt.Errorf("%w: the relations in the projection %s may be out of date until its dead letters are "+
			"retried", event.ErrUnavailable, model.Name)
	}

	return nil
}

// findLeft returns the IDs of the stale rows whose streams are no longer in the scope.
func (s *Service) findLeft(
	ctx context.Context, req reads.Request, list List, scope policy.Scope, stale []readstore.StaleRow,
) (left []string, err error) {
	if len(stale) == 0 {
		return nil, nil
	}

	// So far, the query has waited only for the list.
	positions := positionsOf(s.historyModel(list.Type.Name), req.After)
	if _, err := s.cfg.Progress[readstore.HistoryModel.Name].Wait(ctx, positions); err != nil {
		return nil, err
	}

	for _, row := range stale {
		isVisible, err := s.isInScope(ctx, reads.Stream{Type: list.Type, ID: row.ID}, scope, row.Version)
		if err != nil {
			return nil, err
		}
		if !isVisible {
			left = append(left, string(row.ID))
		}
	}

	return left, nil
}
