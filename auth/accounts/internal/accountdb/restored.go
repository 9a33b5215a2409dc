package accountdb

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// MarkRestored records that the database has returned to an earlier time, so that [Store.RepairIfRestored] acts. The
// tables need not exist.
func MarkRestored(ctx context.Context, db pg.DB) error {
	_, err := db.Exec(ctx, "UPDATE {accounts}.origin SET table_oid = 0")
	if lacksTable(err) {
		return nil
	}

	return classifyError(err)
}

// RepairIfRestored ends all sessions and repeats all erasures if the tables come from a dump or a snapshot, and reports
// whether it has ended the sessions. Such tables lack the later logouts and erasures.
func (s *Store) RepairIfRestored(ctx context.Context) (isRestored bool, err error) {
	tx, err := s.pool.BeginTx(ctx, pgx.TxOptions{})
	if err != nil {
		return false, classifyError(err)
	}
	defer func() { _ = tx.Rollback(ctx) }()

	err = tx.QueryRow(ctx, s.pool.SQL(`SELECT table_oid IS NOT NULL FROM {accounts}.origin
		WHERE table_oid IS DISTINCT FROM tableoid FOR UPDATE`)).Scan(&isRestored)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, classifyError(err)
	}

	// The first check also repeats the erasures, because an earlier release may have run on restored tables.
	hasErasedUsers, err := s.repeatErasures(ctx, tx)
	if err != nil {
		return false, classifyError(err)
	}

	isRestored = isRestored || hasErasedUsers

	var statements pgx.Batch
	if isRestored {
		statements.Queue(s.pool.SQL("DELETE FROM {accounts}.sessions"))
	}

	statements.Queue(s.pool.SQL("UPDATE {accounts}.origin SET table_oid = tableoid"))
	if err := tx.SendBatch(ctx, &statements).Close(); err != nil {
		return false, classifyError(err)
	}

	return isRestored, classifyError(tx.Commit(ctx))
}

// repeatErasures applies the erasures that the projection "erasures" has already handled, and reports whether any of
// their users had come back. That projection applies the remaining ones itself.
func (s *Store) repeatErasures(ctx context.Context, tx pgx.Tx) (hasDeleted bool, err error) {
	if exists, err := tableExists(ctx, tx, s.pool.SQL("{views}.erasures")); !exists {
		return false, err
	}

	_, err = tx.Exec(ctx, s.pool.SQL(`INSERT INTO {accounts}.audit (at, user_id, event, changed_by)
		SELECT recorded_at, user_id, 'UserErased', '' FROM {views}.erasures erased
		WHERE NOT EXISTS (SELECT FROM {accounts}.audit WHERE user_id = erased.user_id AND event = 'UserErased')`))
	if err != nil {
		return false, err
	}

	deleted, err := tx.Exec(ctx, s.pool.SQL(deleteErasedSQL))
	return deleted.RowsAffected() > 0, err
}
