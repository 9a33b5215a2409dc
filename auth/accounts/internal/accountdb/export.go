package accountdb

import (
	"context"
	"encoding/json"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Batch contains rows that a backup saves. Its JSON form is durable (auth/accounts/FORMAT.md).
type Batch struct {
	Audit          []SavedChange `json:"audit,omitempty"`
	SkippedImports []SavedImport `json:"skippedImports,omitempty"`
	Users          []SavedUser   `json:"users,omitempty"`
}

// SavedChange is a row of the table audit.
type SavedChange struct {
	At        time.Time `json:"at"`
	User      string    `json:"user"`
	Event     string    `json:"event"`
	ChangedBy string    `json:"changedBy"`
}

// SavedImport is a row of the table skipped_imports.
type SavedImport struct {
	ID   string `json:"id"`
	User string `json:"user"`
}

// SavedUser is a row of the table users.
type SavedUser struct {
	ID        string          `json:"id"`
	Version   int64           `json:"version"`
	ChangedAt time.Time       `json:"changedAt"`
	State     json.RawMessage `json:"state"`
}

// batchRows is the maximum number of rows in a Batch.
const batchRows = 500

// Export calls visit with the rows of one snapshot, with the users last. It leaves out sessions, so that a restore
// cannot bring back one that has ended. It changes nothing, so it also accepts tables that do not exist yet.
func (s *Store) Export(ctx context.Context, visit func(Batch) error) error {
	tx, err := s.pool.BeginTx(ctx, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly})
	if err != nil {
		return classifyError(err)
	}
	defer func() { _ = tx.Rollback(ctx) }()

	err = exportTable(ctx, tx, s.pool.SQL("{accounts}.audit"),
		"at, user_id, event, changed_by", "session_id IS NULL",
		func(rows []SavedChange) error { return visit(Batch{Audit: rows}) })
	if err != nil {
		return err
	}

	err = exportTable(ctx, tx, s.pool.SQL("{accounts}.skipped_imports"), "id, user_id", "true",
		func(rows []SavedImport) error { return visit(Batch{SkippedImports: rows}) })
	if err != nil {
		return err
	}

	return exportTable(ctx, tx, s.pool.SQL("{accounts}.users"), "id, version, changed_at, state", "true",
		func(rows []SavedUser) error { return visit(Batch{Users: rows}) })
}

// exportTable calls visit with the rows of a table that meet a condition, if the table exists.
func exportTable[T any](ctx context.Context, tx pgx.Tx, table, columns, condition string, visit func([]T) error) error {
	if exists, err := tableExists(ctx, tx, table); !exists {
		return classifyError(err)
	}

	// Err returns the error of Query.
	rows, _ := tx.Query(ctx, "SELECT "+columns+" FROM "+table+" WHERE "+condition)
	defer rows.Close()

	var batch []T
	for rows.Next() {
		row, err := pgx.RowToStructByPos[T](rows)
		if err != nil {
			return classifyError(err)
		}

		batch = append(batch, row)
		if len(batch) == batchRows {
			if err := visit(batch); err != nil {
				return err
			}

			batch = nil
		}
	}

	if err := rows.Err(); err != nil || len(batch) == 0 {
		return classifyError(err)
	}

	return visit(batch)
}

// tableExists reports whether there is a table or a view with a qualified name.
func tableExists(ctx context.Context, db pg.Querier, table string) (exists bool, err error) {
	err = db.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", table).Scan(&exists)
	return exists, err
}

// IsEmpty reports whether no user has ever had an account. The tables need not exist.
func (s *Store) IsEmpty(ctx context.Context) (isEmpty bool, err error) {
	err = s.pool.QueryRow(ctx,
		"SELECT NOT EXISTS (SELECT FROM {accounts}.users) AND NOT EXISTS (SELECT FROM {accounts}.audit)").Scan(&isEmpty)
	if lacksTable(err) {
		return true, nil
	}

	return isEmpty, classifyError(err)
}

// CountLost returns how many of the users neither have an account nor have been erased. The tables need not exist.
func (s *Store) CountLost(ctx context.Context, users []SavedUser) (lost int, err error) {
	ids := make([]string, len(users))
	for i, saved := range users {
		ids[i] = saved.ID
	}

	err = s.pool.QueryRow(ctx, `SELECT count(*) FROM unnest($1::text[]) saved (id)
		WHERE NOT EXISTS (SELECT FROM {accounts}.users WHERE id = saved.id)
			AND NOT EXISTS (SELECT FROM {accounts}.audit WHERE user_id = saved.id AND event = 'UserErased')`,
		ids).Scan(&lost)
	if lacksTable(err) {
		return len(users), nil
	}

	return lost, classifyError(err)
}

// lacksTable reports whether a statement has failed because one of its tables does not exist.
func lacksTable(err error) bool { return pg.SQLState(err) == undefinedTable }
