package service

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Table is the definition of a table, together with its read model.
type Table struct {
	*listing.Table
	Model readstore.Model
	Rows  *readstore.Table
}

// Tables returns Config.Tables, which the caller must not change.
func (s *Service) Tables() []Table { return s.cfg.Tables }

// FindTable returns the table with a name, or event.ErrConfig if there is none.
func (s *Service) FindTable(name string) (Table, error) {
	i := slices.IndexFunc(s.cfg.Tables, func(table Table) bool { return table.Name == name })
	if i < 0 {
		return Table{}, fmt.Errorf("%w: the application has no table %s; add it with table.Part", event.ErrConfig, name)
	}

	return s.cfg.Tables[i], nil
}

// Conditions is like List.Conditions.
func (t Table) Conditions(filters []readoptions.Filter) ([]readstore.Condition, error) {
	return conditionsOf(filters, func(name string) (listing.Field, error) {
		i := slices.IndexFunc(t.Fields, func(field listing.Field) bool { return field.Name == name })
		if i < 0 || t.Fields[i].Kind == listing.Other {
			return listing.Field{}, invalidArgument(name, "the table has no such field that can be compared")
		}

		return t.Fields[i], nil
	})
}

// TableRows returns a page of the rows of a table that the caller may see. It sets the filter's Scope.
func (s *Service) TableRows(
	ctx context.Context, req reads.Request, table Table, filter readstore.TableFilter,
) (_ readstore.TablePage, err error) {
	if err := checkLimit(filter.Limit); err != nil {
		return readstore.TablePage{}, err
	}

	ctx, read, err := s.beginTableRead(ctx, req, table, &filter)
	if err != nil {
		return readstore.TablePage{}, err
	}
	defer read.End(&err)

	page, err := table.Rows.List(ctx, filter)
	if len(page.Items) > 0 && page.Items[0].OtherRelease {
		markFilling(req)
	}

	return page, err
}

// EachTableRow is like TableRows for all pages, which have one snapshot. The rows are valid only if it returns nil.
func (s *Service) EachTableRow(
	ctx context.Context, req reads.Request, table Table, filter readstore.TableFilter, visit func(message []byte) error,
) (err error) {
	ctx, read, err := s.beginTableRead(ctx, req, table, &filter)
	if err != nil {
		return err
	}
	defer read.End(&err)

	return table.Rows.Each(ctx, filter, func(row readstore.TableRow) error {
		if row.OtherRelease {
			markFilling(req)
		}

		return visit(row.Message)
	})
}

// beginTableRead checks the caller's permission, sets the filter's Scope, and calls BeginRead.
func (s *Service) beginTableRead(
	ctx context.Context, req reads.Request, table Table, filter *readstore.TableFilter,
) (_ context.Context, _ *ActiveRead, err error) {
	if err := reads.CheckText(filter.Sort); err != nil {
		return nil, nil, invalidArgument("sort", "%v", err)
	}

	if table.Tenanted {
		if _, err := aggregates.TenantOf(ctx, "the rows of "+table.Name); err != nil {
			return nil, nil, err
		}
	}

	const isPublic = false
	if filter.Scope, err = s.cfg.Guard.RequireScopeOfQuery(ctx, req.Origin, table.Action(), isPublic); err != nil {
		return nil, nil, err
	}

	ctx, read, err := s.BeginRead(ctx, req, table.Model)
	if err != nil {
		return nil, nil, err
	}

	err = s.checkRowsCurrent(ctx, req, table.Model, filter.Scope)
	if err == nil {
		err = s.reportGaps(ctx, req, table.Model)
	}
	if err != nil {
		read.End(&err)
		return nil, nil, err
	}

	return ctx, read, nil
}
