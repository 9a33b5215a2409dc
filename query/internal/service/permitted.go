package service

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// Permitted returns the commands, lists, tables and custom queries that the caller can use. It reads no data, and
// writes nothing to the audit log.
func (s *Service) Permitted(ctx context.Context) reads.Permitted {
	permitted := reads.Permitted{Commands: map[string][]string{}, Lists: []string{}, Queries: []string{}}
	guard := s.cfg.Guard

	for _, typ := range s.cfg.Aggregates {
		for _, command := range typ.Commands {
			if command.Public && !guard.LacksTenant(ctx, command.Type) &&
				guard.CanSend(guard.CallerFor(ctx, command.Type), command.Type) {
				permitted.Commands[typ.Name] = append(permitted.Commands[typ.Name], command.Name)
			}
		}
	}

	for _, list := range s.cfg.Lists {
		action := access.Read.Action(list.Type)
		if !guard.LacksTenant(ctx, action) && !guard.ScopeOfQuery(ctx, action, list.Public).IsNone() {
			permitted.Lists = append(permitted.Lists, list.Type.Name)
		}
	}

	for _, table := range s.cfg.Tables {
		const isPublic = false
		if !guard.LacksTenant(ctx, table.Action()) && !guard.ScopeOfQuery(ctx, table.Action(), isPublic).IsNone() {
			permitted.Queries = append(permitted.Queries, table.Path())
		}
	}

	for _, custom := range s.cfg.CustomQueries {
		scope := guard.ScopeOfQuery(ctx, custom.Action, custom.Public)
		if !guard.LacksTenant(ctx, custom.Action) && !custom.narrow(scope).IsNone() {
			permitted.Queries = append(permitted.Queries, custom.Path)
		}
	}

	return permitted
}
