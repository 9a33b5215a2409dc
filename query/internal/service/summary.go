package service

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Summary returns the totals and the latest events of the aggregate types whose whole history the caller may see. The
// types with tenants are limited to the caller's tenant, and left out if there is none. If no type remains, the result
// is empty. That is not a denial, because the console requests the summary for every user.
func (s *Service) Summary(ctx context.Context, req reads.Request) (_ readstore.Summary, err error) {
	var types []*aggregates.Type
	var names []string
	for _, typ := range s.cfg.Aggregates {
		_, tenantErr := typ.Tenant(ctx)
		if tenantErr == nil && s.cfg.Guard.ScopeOf(ctx, typ, access.ReadHistory).IsAll() {
			types = append(types, typ)
			names = append(names, typ.Name)
		}
	}

	if len(types) == 0 {
		return readstore.Summary{}, nil
	}

	ctx, read, err := s.BeginRead(ctx, req, s.historyModel(names...))
	if err != nil {
		return readstore.Summary{}, err
	}
	defer read.End(&err)

	return s.cfg.History.Summary(ctx, types)
}
