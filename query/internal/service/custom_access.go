package service

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// authorizeCustomQuery checks the caller's tenant and permission, and returns what the statements may read.
func (s *Service) authorizeCustomQuery(ctx context.Context, origin access.Origin, q Query) (sqlviews.Caller, error) {
	if q.Reads.Tenanted {
		if _, err := aggregates.TenantOf(ctx, "the rows of "+q.Reads.Name); err != nil {
			return sqlviews.Caller{}, err
		}
	}

	permitted, err := s.cfg.Guard.RequireScopeOfQuery(ctx, origin, q.Action, q.Public)
	if err != nil {
		return sqlviews.Caller{}, err
	}

	scope := q.narrow(permitted)
	if scope.IsNone() {
		lacking := slices.DeleteFunc(permitted.Relations(), q.hasRelation)
		reason := fmt.Sprintf("the caller may see only some rows (%s), and the query's Relations lack %s",
			permitted, strings.Join(lacking, ", "))
		return sqlviews.Caller{}, s.cfg.Guard.DenyRead(ctx, origin, q.Action, reason)
	}

	models := []sqlviews.Model{{Name: q.Reads.Name, Relations: q.Conditions[q.Reads.Name], Scope: scope}}
	for _, joined := range q.Reads.Joins {
		models = append(models, sqlviews.Model{
			Name: joined.Name, Relations: q.Conditions[joined.Name], Scope: s.scopeOfJoin(ctx, q, joined.Name),
		})
	}

	return sqlviews.Caller{Tenant: principal.Tenant(ctx), Models: models, Checked: s.checked}, nil
}

// narrow returns the part of a scope of the query's own read model that its Relations cover.
func (o Operation) narrow(scope policy.Scope) policy.Scope { return scope.Narrow(o.hasRelation) }

func (o Operation) hasRelation(name string) bool { return slices.Contains(o.Relations, name) }

// canFilter reports whether a permission for only some rows is enough for a joined read model.
func (q Query) canFilter(model string) bool {
	return len(q.Relations) > 0 && len(q.Conditions[model]) > 0
}

// scopeOfJoin returns the rows of a joined read model that the caller may see. It is never narrowed, because a join
// would silently lose rows.
func (s *Service) scopeOfJoin(ctx context.Context, q Query, model string) policy.Scope {
	var scope policy.Scope
	for _, action := range q.JoinActions[model] { // Only the history has several, and it has no relations.
		scope = s.cfg.Guard.ScopeOfQuery(ctx, action, q.Public)
		if scope.IsNone() || (scope.IsPartial() && !q.canFilter(model)) {
			return policy.Scope{}
		}
	}

	return scope
}

// explainRefusal returns the error for a statement that the guard of a view has refused. It is a denial if the caller
// lacks a permission. Otherwise it has no category, because the query has a mistake.
func (s *Service) explainRefusal(
	ctx context.Context, origin access.Origin, q Query, caller sqlviews.Caller, refusal sqlviews.Refusal,
) error {
	model, isDeclared := caller.Model(refusal.Model)
	switch {
	case !isDeclared:
		return fmt.Errorf("the query %s reads the view %s: add its read model %q to the query's Joins",
			q.Path, refusal.View, refusal.Model)
	case model.Scope.IsNone():
		reason := fmt.Sprintf("the query joins %s, for which the caller needs %s", refusal.Model,
			strings.Join(q.JoinActions[refusal.Model], ", "))
		if !q.canFilter(refusal.Model) {
			reason += " for all rows"
		}

		return s.cfg.Guard.DenyRead(ctx, origin, q.Action, reason)
	case model.CanFilter(refusal.View):
		return fmt.Errorf("the query %s reads the view %s in a way that cannot be filtered for the caller: name it "+
			"without its schema; another view, the condition of a relation, or a function with a fixed body or search "+
			"path cannot read it", q.Path, refusal.View)
	default:
		return fmt.Errorf("the query %s reads the view %s, which lacks a condition for the caller's relations (%s): "+
			"add it to the Relations of the projection %s", q.Path, refusal.View, model.Scope, refusal.Model)
	}
}
