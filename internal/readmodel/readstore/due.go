package readstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// DueStream is a stream whose deadline has been reached.
type DueStream struct {
	Tenant, ID string
	Version    event.Version
	// Due is the time of the deadline, and Updated the recorded time of the stream's latest event.
	Due, Updated time.Time
}

// Due returns a page of the streams whose deadline is not after now, the earliest first. It includes all tenants, and
// the streams that the type's view hides, so its result must never reach a client. cursor comes from the previous page,
// and is empty for the first page.
func (s *States) Due(
	ctx context.Context, deadline listing.Field, now time.Time, cursor string, limit int,
) (Page[DueStream], error) {
	return s.due(ctx, deadline, nil, now, cursor, limit)
}

// DueIn returns the first page of [States.Due] for one tenant, which is empty if the type has no tenants.
func (s *States) DueIn(
	ctx context.Context, deadline listing.Field, tenant string, now time.Time, limit int,
) ([]DueStream, error) {
	page, err := s.due(ctx, deadline, &tenant, now, "", limit)
	return page.Items, err
}

// due includes all tenants if tenant is nil.
func (s *States) due(
	ctx context.Context, deadline listing.Field, tenant *string, now time.Time, cursor string, limit int,
) (Page[DueStream], error) {
	table, err := s.tableWith(ctx, deadline)
	if err != nil {
		return Page[DueStream]{}, s.wrapError(err)
	}

	const separator = " " // occurs neither in times nor in IDs
	afterTime, afterStream, _ := strings.Cut(cursor, separator)
	afterTenant, afterID, _ := strings.Cut(afterStream, separator)
	rows, _ := s.pool.Query(ctx, fmt.Sprintf(`
		SELECT %[1]s, tenant, id, version, updated_at FROM %[2]s
		WHERE %[1]s <= $1 AND (%[1]s, tenant, id) > ($2, $3, $4) AND ($6::text IS NULL OR tenant = $6)
		ORDER BY 1, tenant, id LIMIT $5`, deadline.DeadlineSQL(), table),
		listing.FormatTime(now), afterTime, afterTenant, afterID, limit, tenant)

	var page Page[DueStream]
	var row DueStream
	var dueAt string
	_, err = pgx.ForEachRow(rows, []any{&dueAt, &row.Tenant, &row.ID, &row.Version, &row.Updated}, func() (err error) {
		row.Due, err = time.Parse(time.RFC3339Nano, dueAt+"Z")
		page.Items = append(page.Items, row)
		return err
	})
	if len(page.Items) == limit {
		page.Cursor = dueAt + separator + row.Tenant + separator + row.ID
	}

	return page, s.wrapError(StoreError(ctx, "find the streams that are due", err))
}

// tableWith returns the quoted name of the active version's table, which has the rows that the SQL views omit. If the
// list is being rebuilt and the active version lacks the deadline, the error is a *RebuildingError.
func (s *States) tableWith(ctx context.Context, deadline listing.Field) (string, error) {
	rows, _ := s.pool.Query(ctx, `SELECT version, schema_version FROM {meta}.versions
		WHERE consumer = $1 AND state = 'active'`, s.list.Name())
	active, err := pgx.CollectOneRow(rows, pgx.RowToStructByPos[struct{ Number, SchemaVersion int }])
	if errors.Is(err, pgx.ErrNoRows) {
		return "", &RebuildingError{Field: deadline.Name}
	}
	if err != nil {
		return "", StoreError(ctx, "read the active version", err)
	}

	if active.SchemaVersion != s.list.SchemaVersion() {
		indexes, err := s.indexesOf(ctx, active.Number)
		if err != nil {
			return "", err
		}
		if !slices.Contains(indexes, listing.IndexName(deadline.DeadlineIndex())) {
			return "", &RebuildingError{Field: deadline.Name}
		}
	}

	return pgx.Identifier{s.pool.Version(s.list.Name(), active.Number), "states"}.Sanitize(), nil
}
