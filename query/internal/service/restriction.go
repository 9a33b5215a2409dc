package service

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// restriction says which rows the statements of a custom query must leave out. Its check finds the mistakes of the
// query's author. It cannot stop an author who wants to get around it.
type restriction struct {
	// scope is query.Request.Scope, or empty if the caller may see the rows of all users.
	scope string
	// hasTenant is true if the query runs in a tenant.
	hasTenant bool
	// model is Operation.Model.
	model string
	// views is Operation.Views. A view with any name can show a table of all tenants.
	views map[string]View
	// schemas are the names of the system's schemas.
	schemas pg.Names
}

// hidesRows reports whether there are rows that the caller may not see.
func (r restriction) hidesRows() bool { return r.scope != "" || r.hasTenant }

// allTenantsPrefix begins the names of the tables and views that have the rows of all tenants.
const allTenantsPrefix = "all_"

var (
	// changesCaller matches a statement that sets the tenant or the user, on which the views and the scope rely.
	changesCaller = regexp.MustCompile(`(?i)\b(set\s+(local\s+|session\s+)?"?|set_config\s*\(\s*')cqrsflow\.`)
	// internalSchema matches what follows the prefix in the schemas with the tables behind the views.
	internalSchema = regexp.MustCompile(`^(meta|accounts|\w+_v\d+)$`)
)

// read analyzes a statement.
func (r restriction) read(sql string) *sqlReads {
	return readsOf(sql, r.scope, func(name string) bool { return r.views[name].Model == r.model })
}

// check returns an error if a statement can read rows that the caller may not see. That error has no category, because
// it is a bug of the application.
func (r restriction) check(sql string, reads *sqlReads) error {
	for _, table := range reads.tables {
		if err := r.checkTable(table); err != nil {
			return err
		}
	}

	if r.hidesRows() && changesCaller.MatchString(sql) {
		return errors.New("the caller may see only some rows, but a statement changes the tenant or the user")
	}
	if r.scope != "" && len(reads.untied) > 0 {
		return fmt.Errorf("the caller may see only some rows, but a statement reads %s without Request.Scope; add it "+
			"to the WHERE clause with AND, and join other views by the columns of these rows", reads.untied[0])
	}

	return nil
}

func (r restriction) checkTable(table sqlTable) error {
	suffix, hasPrefix := strings.CutPrefix(table.schema, r.schemas.Of(""))
	if r.hidesRows() && hasPrefix && internalSchema.MatchString(suffix) {
		return fmt.Errorf("the caller may see only some rows, but a statement reads %s.%s instead of a view in %s",
			table.schema, table.name, r.schemas.Views())
	}

	hasAllTenants := strings.HasPrefix(table.name, allTenantsPrefix) ||
		strings.HasPrefix(r.views[table.name].Table, allTenantsPrefix)
	if r.hasTenant && hasAllTenants {
		return fmt.Errorf("the caller has a tenant, but a statement reads %s, with the rows of all tenants", table.name)
	}

	return nil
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
