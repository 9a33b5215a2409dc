package erasure

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

const missingAction = "look for missing keys of personal data"

// CountMissing returns the number of keys that had no row when their events were applied, and have not been pruned.
func (s Store) CountMissing(ctx context.Context) (count int64, err error) {
	query := s.DB.SQL(`SELECT count(*) FROM {views}.all_personal_data_missing`)
	err = pg.ScanWithoutTimeouts(ctx, s.DB, query, nil, &count)
	return count, readstore.StoreError(ctx, missingAction, err)
}

// PruneMissing forgets the missing keys that have a row by now, and returns the number of the others.
func (s Store) PruneMissing(ctx context.Context) (remaining int64, err error) {
	err = pg.WithoutTimeouts(ctx, s.DB, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, s.DB.SQL(`DELETE FROM {views}.all_personal_data_missing m WHERE `+s.hasRow()))
		return err
	})
	if err != nil {
		return 0, readstore.StoreError(ctx, missingAction, err)
	}

	return s.CountMissing(ctx)
}

// SelectMissing returns those of the given keys that events need, but that have no row. They are sorted.
func (s Store) SelectMissing(ctx context.Context, ids []encryption.KeyID) ([]encryption.KeyID, error) {
	rows, _ := s.DB.Query(ctx, `SELECT key_id FROM {views}.all_personal_data_missing m
		WHERE key_id = ANY ($1::uuid[]) AND NOT `+s.hasRow()+` ORDER BY key_id`, ids)
	missing, err := pgx.CollectRows(rows, pgx.RowTo[encryption.KeyID])
	return missing, readstore.StoreError(ctx, missingAction, err)
}

// hasRow returns the SQL condition that the missing key m has a row in the table of keys.
func (s Store) hasRow() string {
	return `EXISTS (SELECT FROM ` + keystore.KeysTable(s.DB.Names) + ` k WHERE k.id = m.key_id)`
}

// AddWithErasures calls add, which must add the given keys in tx, and then erases those that the Forgotten events in
// the read model cover. Unlike ApplyAgain, it retains the keys, as the read model would have done.
func (s Store) AddWithErasures(ctx context.Context, tx pgx.Tx, ids []encryption.KeyID, add func() error) error {
	const action = "apply the recorded erasures to recovered keys"
	forgotten := s.DB.SQL(`{views}.all_personal_data_forgotten`)
	// Without the lock, a concurrent batch would not see the new keys, and this transaction would not see the batch.
	if _, err := tx.Exec(ctx, `LOCK TABLE `+forgotten+` IN SHARE MODE`); err != nil {
		return readstore.StoreError(ctx, action, err)
	}

	if err := add(); err != nil {
		return err
	}

	_, err := tx.Exec(ctx, `UPDATE `+keystore.KeysTable(s.DB.Names)+` k SET `+keystore.SetErased("f.recorded_time")+`
		FROM `+forgotten+` f WHERE k.id = ANY ($1::uuid[]) AND `+keystore.IsCovered, ids)
	return readstore.StoreError(ctx, action, err)
}
