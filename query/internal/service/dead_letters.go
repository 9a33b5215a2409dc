package service

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// CheckApplied returns query.ErrBehind if a read model has passed one of the positions only by dead-lettering an event
// of that command. Call it after waiting for the positions. The dead letters of other commands do not count, so that
// one stream cannot fail the queries of a whole partition. Nor do those of other tenants.
func (s *Service) CheckApplied(ctx context.Context, model readstore.Model, positions []event.Position) error {
	lacking, err := s.findLacking(ctx, model, positions)
	if err != nil || len(lacking) == 0 {
		return err
	}

	return deadLetterError(model.Name)
}

// findLacking returns the streams for which a read model has dead-lettered a command at one of the positions.
func (s *Service) findLacking(
	ctx context.Context, model readstore.Model, positions []event.Position,
) ([]event.Address, error) {
	if s.cfg.Gaps == nil || len(positions) == 0 {
		return nil, nil
	}

	gaps, err := s.cfg.Gaps(ctx, model, principal.Tenant(ctx), positions)
	return gaps.Lacking, err
}

func deadLetterError(model string) error {
	return &readoptions.Failure{
		Category: query.ErrBehind,
		Detail:   "The read model could not apply the command at this position. An operator must repair it.",
		Cause:    fmt.Errorf("%s has dead-lettered an event of the awaited command; see `jobs list`", model),
	}
}

// reportGaps notifies the request's Observer if a read model has dead letters. It is for queries whose streams are
// unknown.
func (s *Service) reportGaps(ctx context.Context, req reads.Request, model readstore.Model) error {
	if s.cfg.Gaps == nil || req.Observer == nil {
		return nil
	}

	gaps, err := s.cfg.Gaps(ctx, model, principal.Tenant(ctx), nil)
	if gaps.IsStale {
		req.Observer.Stale()
	}

	return err
}
