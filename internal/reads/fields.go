package reads

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/collection"
)

// otherSchemaSQL selects the active version of a projection if its schema version is not the given one.
const otherSchemaSQL = `SELECT version FROM {meta}.versions
	WHERE projection = '%s' AND state = 'active' AND schema_version <> %d`

// CheckFields returns event.ErrUnavailable if a filter uses a field that the active version of the list does not have
// in the same form, as during the rebuild after a rename. Every row would otherwise seem to have the zero value.
func (s *States) CheckFields(ctx context.Context, f StateFilter) error {
	fields := s.fieldsOf(f)
	if len(fields) == 0 {
		return nil
	}

	rows, _ := s.pool.Query(ctx, s.otherSchema)
	versions, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil || len(versions) == 0 {
		return s.failed(StoreError(ctx, "read the active version", err))
	}

	// The name of an index is a checksum of the field's expression, so the names identify the version's fields.
	schema := s.pool.Version(s.of.Name(), versions[0])
	rows, _ = s.pool.Query(ctx, `SELECT indexname FROM pg_indexes WHERE schemaname = $1`, schema)
	indexes, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return s.failed(StoreError(ctx, "read the indexes", err))
	}
	for _, field := range fields {
		if !slices.Contains(indexes, collection.IndexName(s.of.FieldIndex(field))) {
			return s.failed(&RebuildingError{Field: field.Name})
		}
	}
	return nil
}

// fieldsOf returns the fields that a filter compares, sorts by or counts.
func (s *States) fieldsOf(f StateFilter) []collection.Field {
	fields := slices.Clone(f.Facets)
	for _, c := range f.Where {
		fields = append(fields, c.Field)
	}
	for _, field := range s.of.Fields {
		if field.Name == strings.TrimPrefix(f.Sort, "-") {
			fields = append(fields, field)
		}
	}
	return fields
}

// RebuildingError means that a field cannot be used until the list has been rebuilt. It wraps event.ErrUnavailable.
type RebuildingError struct{ Field string }

// Error names the field.
func (e *RebuildingError) Error() string {
	return fmt.Sprintf("%v: the field %s cannot be used until the list is rebuilt", event.ErrUnavailable, e.Field)
}

// Unwrap returns the category.
func (e *RebuildingError) Unwrap() error { return event.ErrUnavailable }
