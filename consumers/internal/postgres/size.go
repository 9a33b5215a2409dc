package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Size returns the number of rows in each table of the active version. It estimates large tables from a sample. The
// result is empty if no version is active.
func (v *Versions) Size(ctx context.Context) (size operator.Size, err error) {
	err = pgx.BeginTxFunc(ctx, v.store.pool, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
		tables, err := v.activeTables(ctx, tx)
		if err != nil {
			return err
		}

		for _, table := range tables {
			rows, err := estimateRows(ctx, tx, table)
			if err != nil {
				return err
			}

			size.Tables = append(size.Tables, operator.TableSize{Table: table[0] + "." + table[1], Rows: rows})
		}

		return nil
	})
	return size, v.store.wrapError("estimate the rows of "+v.model.Name(), err)
}

// activeTables returns the tables of the active version. A partitioned table is represented by its partitions.
func (v *Versions) activeTables(ctx context.Context, tx pgx.Tx) ([]pgx.Identifier, error) {
	sql := v.store.SQL(`SELECT coalesce(max(version), 0) FROM {meta}.versions WHERE consumer = $1 AND state = 'active'`)
	var version int
	if err := tx.QueryRow(ctx, sql, v.model.Name()).Scan(&version); err != nil || version == 0 {
		return nil, err
	}

	rows, _ := tx.Query(ctx, `SELECT ARRAY[nspname::text, relname::text]
		FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
		WHERE nspname = $1 AND relkind = 'r' AND relname <> 'migrations' ORDER BY relname`,
		v.store.Version(v.model.Name(), version))
	return pgx.CollectRows(rows, pgx.RowTo[pgx.Identifier])
}

func estimateRows(ctx context.Context, tx pgx.Tx, table pgx.Identifier) (operator.Count, error) {
	sample, err := pg.SampleOf(ctx, tx, table)
	if err != nil {
		return operator.Count{}, err
	}

	var rows int64
	if err := tx.QueryRow(ctx, `SELECT count(*) FROM `+sample.SQL("$1"), sample.Percent()).Scan(&rows); err != nil {
		return operator.Count{}, err
	}
	if sample.IsComplete() {
		return operator.Count{Value: rows, Precision: operator.Exact}, nil
	}

	return operator.Estimate(sample.Extrapolate(rows)), nil
}
