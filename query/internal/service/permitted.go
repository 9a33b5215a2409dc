package service

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/query"
)

// Permitted returns the commands, lists and custom queries that the caller can use. It reads no data, and writes
// nothing to the audit log.
func (s *Service) Permitted(ctx context.Context) reads.Permitted {
	permitted := reads.Permitted{Commands: map[string][]string{}, Lists: []string{}, Queries: []string{}}
	lacksTenant := func(action string) bool { return s.tenantActions[action] && principal.Tenant(ctx) == "" }

	for _, typ := range s.cfg.Aggregates {
		for _, command := range typ.Commands {
			if command.Public && !lacksTenant(command.Type) && s.CanSend(s.callerFor(ctx, command.Type), command.Type) {
				permitted.Commands[typ.Name] = append(permitted.Commands[typ.Name], command.Name)
			}
		}
	}

	for _, list := range s.cfg.Lists {
		action := reads.Read.Action(list.Type)
		if !lacksTenant(action) && !s.scopeOfQuery(ctx, action, list.Public).IsNone() {
			permitted.Lists = append(permitted.Lists, list.Type.Name)
		}
	}

	for _, custom := range s.cfg.CustomQueries {
		input := &query.Request{Principal: s.callerFor(ctx, custom.Action), Tenant: principal.Tenant(ctx)}
		scope := s.scopeOfQuery(ctx, custom.Action, custom.Public)
		if !lacksTenant(custom.Action) && !scope.IsNone() && !custom.Restrict(input, scope).IsNone() {
			permitted.Queries = append(permitted.Queries, custom.Path)
		}
	}

	return permitted
}
