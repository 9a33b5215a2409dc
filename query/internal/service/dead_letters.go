package service

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/query"
)

// CheckApplied returns query.ErrBehind if a read model has passed one of the positions only by dead-lettering an event
// of that command. Call it after waiting for the positions. The dead letters of other commands do not count, so that
// one stream cannot fail the queries of a whole partition.
func (s *Service) CheckApplied(ctx context.Context, model readstore.Model, positions []event.Position) error {
	if s.cfg.Gaps == nil || len(positions) == 0 {
		return nil
	}

	gaps, err := s.cfg.Gaps(ctx, model, principal.Tenant(ctx), positions)
	if err != nil || !gaps.LacksPosition {
		return err
	}

	return &readoptions.Failure{
		Category: query.ErrBehind,
		Detail:   "The read model could not apply the command at this position. An operator must repair it.",
		Cause:    fmt.Errorf("%s has dead-lettered an event of the awaited command; see `jobs list`", model.Name),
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
