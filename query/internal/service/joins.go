package service

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// A custom query can join other read models than its own, and only its statements tell which. So it runs first, and
// runs again if it has read one that was not ready when it began.

// readyModels returns the read models of a query's views that are filled, and have reached the request's positions.
func (s *Service) readyModels(req reads.Request, custom CustomQuery) (names []string) {
	for _, view := range custom.Views {
		if slices.Contains(names, view.Model) {
			continue
		}

		tracker, isTracked := s.cfg.Progress[view.Model].(readstore.Tracker)
		if isTracked && tracker.HasReached(req.After) && !s.isFilling(readstore.Model{Name: view.Model}) {
			names = append(names, view.Model)
		}
	}

	return names
}

// confirmJoins does for the read models that a query has joined what BeginRead and End do for its own.
func (s *Service) confirmJoins(ctx context.Context, req reads.Request, joined []string) error {
	for _, name := range joined {
		model := readstore.Model{Name: name}
		if err := s.confirmFilled(ctx, model); err != nil {
			return err
		}

		if err := s.CheckApplied(ctx, model, req.After); err != nil {
			return err
		}

		if err := s.reportGaps(ctx, req, model); err != nil {
			return err
		}
	}

	return nil
}
