package readstore

import (
	"cmp"
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Each calls visit for the rows of all pages, which one statement reads. It ignores the filter's Limit and Cursor, and
// ranks all matches of a search. The rows have no Highlights.
func (s *States) Each(ctx context.Context, filter StateFilter, visit func(State) error) error {
	tenant, err := s.list.Type.Tenant(ctx)
	if err != nil {
		return err
	}

	if err := s.CheckFields(ctx, filter); err != nil {
		return err
	}

	mayMissPhrases, err := s.MayMissPhrases(ctx, tenant, filter)
	if err != nil {
		return err
	}
	if mayMissPhrases {
		const detail = "Some rows are too long to be searched for a phrase."
		return &readoptions.Failure{Category: event.ErrInvalid, Detail: detail, Cause: errors.New("long rows")}
	}

	clause, _ := s.conditions(tenant, filter)
	var orderBy string
	if filter.isRanked() {
		orderBy = relevanceSQL(clause.arg(listing.Query(filter.Words))) + " DESC, id DESC"
	} else {
		sortOrder, err := parseSort(cmp.Or(filter.Sort, "id"), s.sortKeys)
		if err != nil {
			return err
		}

		orderBy = sortOrder.orderByWithNulls()
	}

	sql := "SELECT id, version, state, created_at, updated_at, " + s.hasDeadLetters + " AND " + s.deadLettered +
		", EXISTS (" + s.otherSchema + ")" + s.from + clause.String() + " ORDER BY " + orderBy
	scan := func(scanned pgx.CollectableRow) (State, error) {
		row := State{Tenant: tenant}
		err := scanned.Scan(&row.ID, (*int64)(&row.Version), (*[]byte)(&row.JSON), &row.Created, &row.Updated,
			&row.DeadLettered, &row.OtherSchema)
		row.Created, row.Updated = row.Created.UTC(), row.Updated.UTC()
		return row, err
	}
	return s.wrapError(StoreError(ctx, "read all rows", forEach(ctx, s.pool, sql, clause.args, scan, visit)))
}

// orderByWithNulls is like orderBy, but puts NULL first, which a page does by reading two ranges.
func (o order) orderByWithNulls() string {
	switch {
	case !o.key.isNullable:
		return o.orderBy("id")
	case o.desc:
		return o.key.column + " DESC NULLS LAST, id DESC"
	default:
		return o.key.column + " NULLS FIRST, id"
	}
}

// forEach calls visit for each row of a statement, without keeping the rows in memory.
func forEach[T any](
	ctx context.Context, db pg.DB, sql string, args []any, scan pgx.RowToFunc[T], visit func(T) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	var statements pgx.Batch
	statements.Queue(planAlone)
	statements.Queue(sql, args...).Query(func(rows pgx.Rows) error {
		for rows.Next() {
			row, err := scan(rows)
			if err == nil {
				err = visit(row)
			}
			if err != nil {
				cancel() // Closing the rows would otherwise read all that remain.
				return err
			}
		}

		return rows.Err()
	})
	return db.SendBatch(ctx, &statements).Close()
}
