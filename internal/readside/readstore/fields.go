package readstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// otherSchemaSQL selects the active version of a projection if its schema version is not the given one.
const otherSchemaSQL = `SELECT version FROM {meta}.versions
	WHERE consumer = '%s' AND state = 'active' AND schema_version <> %d`

// CheckFields returns event.ErrUnavailable if a filter uses a field that is missing or different in the active version
// of the list. That happens while the list is rebuilt after a field was renamed. Without this check, the field would
// seem to have the zero value in every row.
func (s *States) CheckFields(ctx context.Context, filter StateFilter) error {
	if len(s.fieldsOf(filter)) == 0 {
		return nil
	}

	rows, _ := s.pool.Query(ctx, s.otherSchema)
	versions, err := pgx.CollectRows(rows, pgx.RowTo[int])
	if err != nil {
		return s.wrapError(StoreError(ctx, "read the active version", err))
	}

	return s.checkVersion(ctx, filter, versions)
}

// readChecked combines read and CheckFields. It runs the statements in counts in the same snapshot, so that the total
// and the facets agree with the rows. Without counts, it needs only one round trip, unless the list is being rebuilt.
func (s *States) readChecked(
	ctx context.Context, filter StateFilter, sortBy sortKey, clauses string, args []any, counts []*pgx.QueuedQuery,
) ([]stateRow, error) {
	if len(s.fieldsOf(filter)) == 0 && len(counts) == 0 {
		found, err := s.read(ctx, sortBy, clauses, args...)
		return found, s.wrapError(err)
	}

	// The version is read first. Otherwise, a rebuild could finish between the two statements, and rows of the old
	// version would pass the check of the new version.
	var batch pgx.Batch
	var versions []int
	batch.Queue(s.pool.SQL(s.otherSchema)).Query(func(rows pgx.Rows) (err error) {
		versions, err = pgx.CollectRows(rows, pgx.RowTo[int])
		return err
	})
	var found []stateRow
	batch.Queue(s.pool.SQL(s.rowsSQL(sortBy, clauses)), args...).Query(func(rows pgx.Rows) (err error) {
		found, err = collectStates(rows, sortBy)
		return err
	})

	var err error
	if len(counts) == 0 {
		err = s.pool.SendBatch(ctx, &batch).Close()
	} else {
		batch.QueuedQueries = append(batch.QueuedQueries, counts...)
		err = s.runInSnapshot(ctx, &batch)
	}
	if err != nil {
		return nil, s.explainConversionError(ctx, filter, s.wrapError(StoreError(ctx, "read rows", err)))
	}

	return found, s.checkVersion(ctx, filter, versions)
}

// explainConversionError returns a *RebuildingError instead of err if a statement has failed because a field has
// changed its type.
func (s *States) explainConversionError(ctx context.Context, filter StateFilter, err error) error {
	if !strings.HasPrefix(pgerror.Code(err), dataException) {
		return err
	}

	if fieldErr := s.CheckFields(ctx, filter); fieldErr != nil {
		return fieldErr
	}

	return err
}

// dataException is the class of SQLSTATEs for values that cannot be converted.
const dataException = "22"

// checkVersion implements CheckFields. versions is the result of otherSchemaSQL.
func (s *States) checkVersion(ctx context.Context, filter StateFilter, versions []int) error {
	s.rebuilding.Store(len(versions) > 0)
	if len(versions) == 0 || len(s.fieldsOf(filter)) == 0 {
		return nil
	}

	indexes, err := s.indexesOf(ctx, versions[0])
	if err != nil {
		return s.wrapError(err)
	}

	for _, field := range s.fieldsOf(filter) {
		if !slices.Contains(indexes, listing.IndexName(s.list.FieldIndex(field))) {
			return s.wrapError(&RebuildingError{Field: field.Name})
		}
	}

	return nil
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
