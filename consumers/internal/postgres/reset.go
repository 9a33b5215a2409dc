package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Reset empties a version of a projection: its tables, checkpoints and dead letters. A runner of that version then
// starts again from the log's start.
func (s *Store) Reset(ctx context.Context, model readmodel.ReadModel, version int) error {
	err := pg.WithoutTimeouts(ctx, s.pool, func(tx pgx.Tx) error {
		if err := s.deleteProgress(ctx, tx, model.Name(), version); err != nil {
			return err
		}

		rows, _ := tx.Query(ctx, `SELECT quote_ident(schemaname) || '.' || quote_ident(tablename) FROM pg_tables
			WHERE schemaname = $1 AND tablename <> 'migrations'`, s.Version(model.Name(), version))
		tables, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil || len(tables) == 0 {
			return err
		}

		_, err = tx.Exec(ctx, "TRUNCATE "+strings.Join(tables, ", "))
		return err
	})
	return s.wrapError(fmt.Sprintf("empty projection %s version %d", model.Name(), version), err)
}
