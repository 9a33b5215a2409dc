package service

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Refusals returns a page of the commands that were refused, of one aggregate type or, if its name is empty, of
// all types. The caller needs the permission ReadHistory for all streams of a type. A service that may choose a tenant,
// but has chosen none, sees all tenants. Refusals sets the filter's aggregate types and tenants.
func (s *Service) Refusals(
	ctx context.Context, req reads.Request, aggregate string, filter readstore.RefusalFilter,
) (_ readstore.Refusals, err error) {
	types := s.cfg.Aggregates
	if aggregate != "" {
		selected := s.cfg.Guard.Aggregate(aggregate)
		if selected == nil {
			return readstore.Refusals{}, invalidArgument("aggregate", "there is no aggregate type %s",
				reads.Quote(aggregate))
		}

		types = []*aggregates.Type{selected}
	}

	filter.Tenant = principal.Tenant(ctx)
	filter.AllTenants = filter.Tenant == "" && principal.FromContext(ctx).MayChooseTenant()
	for _, typ := range types {
		if !s.cfg.Guard.ScopeOf(ctx, typ, access.ReadHistory).IsAll() {
			continue
		}

		if _, err := typ.Tenant(ctx); err != nil && !filter.AllTenants {
			return readstore.Refusals{}, err
		}

		filter.Aggregates = append(filter.Aggregates, typ.Name)
		if !typ.Tenanted {
			filter.Shared = append(filter.Shared, typ.Name)
		}
	}

	if len(filter.Aggregates) == 0 {
		return readstore.Refusals{}, s.cfg.Guard.DenyByPolicy(ctx, req.Origin, access.ReadHistory.Action(types[0]))
	}

	ctx, read, err := s.BeginRead(ctx, req, s.historyModel(filter.Aggregates...))
	if err != nil {
		return readstore.Refusals{}, err
	}
	defer read.End(&err)

	return s.cfg.History.Refusals(ctx, filter)
}
