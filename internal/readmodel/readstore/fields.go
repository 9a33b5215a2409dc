package readstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// otherSchemaSQL selects the active version of a projection if its schema version is not the given one.
const otherSchemaSQL = `SELECT version FROM {meta}.versions
	WHERE consumer = '%s' AND state = 'active' AND schema_version <> %d`

// CheckFields returns event.ErrUnavailable if a filter uses a field that is missing or different in the active version
// of the list. That happens while the list is rebuilt after a field was renamed. Without this check, the field would
// seem to have the zero value in every row. If the old rows may have personal data that is now hidden, all fields and
// the search are refused.
func (s *States) CheckFields(ctx context.Context, filter StateFilter) error {
	if len(s.fieldsOf(filter)) == 0 && !s.needsCurrentWords(filter) {
		return nil
	}

	var otherVersion int
	err := s.pool.QueryRow(ctx, "SELECT coalesce(("+s.otherSchema+"), 0)").Scan(&otherVersion)
	if err != nil {
		return s.wrapError(StoreError(ctx, "read the active version", err))
	}

	return s.checkVersion(ctx, filter, otherVersion)
}

// explainConversionError returns a *RebuildingError instead of err if a statement has failed because a field has
// changed its type.
func (s *States) explainConversionError(ctx context.Context, filter StateFilter, err error) error {
	if !strings.HasPrefix(pg.SQLState(err), dataException) {
		return err
	}

	if fieldErr := s.CheckFields(ctx, filter); fieldErr != nil {
		return fieldErr
	}

	return err
}

// dataException is the class of SQLSTATEs for values that cannot be converted.
const dataException = "22"

// checkVersion implements CheckFields. otherVersion is the result of otherSchemaSQL, or 0.
func (s *States) checkVersion(ctx context.Context, filter StateFilter, otherVersion int) error {
	s.rebuilding.Store(otherVersion != 0)
	if otherVersion != 0 && s.needsCurrentWords(filter) {
		return s.wrapError(&RebuildingError{Field: "q"})
	}
	if otherVersion == 0 || len(s.fieldsOf(filter)) == 0 {
		return nil
	}

	indexes, err := s.indexesOf(ctx, otherVersion)
	if err != nil {
		return s.wrapError(err)
	}

	for _, field := range s.fieldsOf(filter) {
		index, _ := s.list.FieldIndex(field)
		if s.list.MayHidePersonalData() || !slices.Contains(indexes, index) {
			return s.wrapError(&RebuildingError{Field: field.Name})
		}
	}

	return nil
}

// needsCurrentWords reports whether a search in the rows of another release could reveal personal data.
func (s *States) needsCurrentWords(filter StateFilter) bool {
	return len(filter.Words) > 0 && s.list.MayHidePersonalData()
}

// indexesOf returns the names of the indexes of a version. The name of an index is a checksum of the field's
// expression, so the names identify the version's fields.
func (s *States) indexesOf(ctx context.Context, version int) ([]string, error) {
	schema := s.pool.Version(s.list.Name(), version)
	rows, _ := s.pool.Query(ctx, `SELECT indexname FROM pg_indexes WHERE schemaname = $1`, schema)
	indexes, err := pgx.CollectRows(rows, pgx.RowTo[string])
	return indexes, StoreError(ctx, "read the indexes", err)
}

// fieldsOf returns the fields that a filter compares, sorts by or counts.
func (s *States) fieldsOf(filter StateFilter) []listing.Field {
	fields := slices.Clone(filter.Facets)
	for _, condition := range filter.Where {
		fields = append(fields, condition.Field)
	}

	for _, field := range s.list.Fields {
		if field.Name == strings.TrimPrefix(filter.Sort, "-") {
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

// Unwrap returns event.ErrUnavailable.
func (e *RebuildingError) Unwrap() error { return event.ErrUnavailable }
