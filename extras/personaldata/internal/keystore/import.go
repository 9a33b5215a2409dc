package keystore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// writeAction describes changes of rows in errors.
const writeAction = "write the keys of personal data"

// InTransaction calls f with a transaction, which it commits unless f fails. The database's timeouts do not apply,
// because an import takes as long as its file needs.
func (s *Store) InTransaction(ctx context.Context, f func(pgx.Tx) error) error {
	tx, err := s.pool.BeginTx(ctx, pgx.TxOptions{BeginQuery: "BEGIN; " + pg.LiftTimeouts})
	if err != nil {
		return readstore.StoreError(ctx, writeAction, err)
	}
	defer func() { _ = tx.Rollback(ctx) }() // it does nothing after a commit

	if err := f(tx); err != nil {
		return err
	}

	return readstore.StoreError(ctx, writeAction, tx.Commit(ctx))
}

// Import merges rows into the table: erased wins over live, and live wins over lost. Live keys are wrapped again, with
// the current wrapping key. An existing row keeps its address, except that it gets a tenant if it has none. Import
// returns the number of rows that it has added or changed. It can be repeated, and the system may be running.
func (s *Store) Import(ctx context.Context, tx pgx.Tx, rows []Row) (changed int64, err error) {
	rows = slices.Clone(rows)
	findings := Findings{}
	for i := range rows {
		row := &rows[i]
		if row.ReadableIn != nil {
			findings[row.ID] = row.ReadableIn
		}

		if !row.IsLive() {
			continue
		}

		key, err := s.wrapper.Unwrap(row.ID, row.WrappingKey, row.Wrapped)
		if err != nil {
			return 0, fmt.Errorf("%w: import the data key %x: %w", event.ErrConfig, row.ID, err)
		}

		row.WrappingKey = s.wrapper.Current()
		row.Wrapped = s.wrapper.Wrap(row.ID, key)
	}

	changed, err = s.upsert(ctx, tx, rows, `
		SET tenant = coalesce(nullif(old.tenant, ''), excluded.tenant),
			erased_at = coalesce(old.erased_at, excluded.erased_at),
			wrapping_key = CASE WHEN coalesce(old.erased_at, excluded.erased_at) IS NULL
				THEN coalesce(old.wrapping_key, excluded.wrapping_key) END,
			wrapped = CASE WHEN coalesce(old.erased_at, excluded.erased_at) IS NULL
				THEN coalesce(old.wrapped, excluded.wrapped) END
		WHERE (old.tenant = '' AND excluded.tenant <> '')
			OR (old.erased_at IS NULL AND excluded.erased_at IS NOT NULL)
			OR (old.erased_at IS NULL AND old.wrapped IS NULL AND excluded.wrapped IS NOT NULL)`)
	if err != nil || len(findings) == 0 {
		return changed, err
	}

	var batch pgx.Batch
	findings.Queue(&batch, s.keys, `true`)
	return changed, readstore.StoreError(ctx, writeAction, tx.SendBatch(ctx, &batch).Close())
}

// Reindex records which events use the keys, because a restore can change the addresses and times of events. An
// existing row keeps its state. A missing row is added as it is given.
func (s *Store) Reindex(ctx context.Context, rows []Row) error {
	_, err := s.upsert(ctx, s.pool, rows, `
		SET (tenant, aggregate, stream, version, recorded_time) =
			(excluded.tenant, excluded.aggregate, excluded.stream, excluded.version, excluded.recorded_time)
		WHERE (old.tenant, old.aggregate, old.stream, old.version, old.recorded_time) <>
			(excluded.tenant, excluded.aggregate, excluded.stream, excluded.version, excluded.recorded_time)`)
	return err
}

// upsert inserts rows durably. update is the part of the statement that changes an existing row, whose alias is "old".
func (s *Store) upsert(ctx context.Context, db batchSender, rows []Row, update string) (changed int64, err error) {
	sql := s.insertSQL() + ` ON CONFLICT (id) DO UPDATE ` + update
	for chunk := range slices.Chunk(rows, keysPerStatement) {
		var batch pgx.Batch
		batch.Queue(Durable)
		batch.Queue(sql, columnsOf(chunk)...).Exec(func(tag pgconn.CommandTag) error {
			changed += tag.RowsAffected()
			return nil
		})
		if err := db.SendBatch(ctx, &batch).Close(); err != nil {
			return 0, readstore.StoreError(ctx, writeAction, err)
		}
	}

	return changed, nil
}

// insertSQL returns the beginning of a statement that inserts rows. The table has the alias "old".
func (s *Store) insertSQL() string {
	return `
		INSERT INTO ` + s.keys + ` AS old
			(id, version, recorded_time, erased_at, tenant, aggregate, stream, subject, wrapping_key, wrapped)
		SELECT DISTINCT ON (1) * FROM unnest($1::uuid[], $2::bigint[], $3::timestamptz[], $4::timestamptz[], $5::text[],
			$6::text[], $7::text[], $8::text[], $9::text[], $10::bytea[])`
}

// columnsOf returns the arguments of insertSQL.
func columnsOf(rows []Row) []any {
	count := len(rows)
	ids := make([]encryption.KeyID, count)
	versions := make([]int64, count)
	recordedTimes := make([]time.Time, count)
	erasedTimes := make([]*time.Time, count)
	tenants := make([]string, count)
	aggregates := make([]string, count)
	streams := make([]string, count)
	subjects := make([]string, count)
	wrappingKeys := make([]*string, count)
	wrapped := make([][]byte, count)
	for i := range rows {
		row := &rows[i]
		ids[i] = row.ID
		versions[i] = int64(row.Version)
		recordedTimes[i] = row.RecordedTime
		tenants[i] = row.Address.Tenant
		aggregates[i] = row.Address.Aggregate
		streams[i] = string(row.Address.Stream)
		subjects[i] = row.Subject
		if row.IsErased() {
			erasedTimes[i] = &row.ErasedAt
		}
		if row.IsLive() {
			wrappingKeys[i] = &row.WrappingKey
			wrapped[i] = row.Wrapped
		}
	}

	return []any{
		ids, versions, recordedTimes, erasedTimes, tenants, aggregates, streams, subjects, wrappingKeys, wrapped,
	}
}

// Erased returns the keys among ids that have been erased.
func (s *Store) Erased(ctx context.Context, ids []encryption.KeyID) (map[encryption.KeyID]bool, error) {
	erased := map[encryption.KeyID]bool{}
	sql := `SELECT id FROM ` + s.keys + ` WHERE id = ANY ($1::uuid[]) AND erased_at IS NOT NULL`
	for chunk := range slices.Chunk(ids, keysPerStatement) {
		if err := selectIDs(ctx, s.pool, erased, sql, chunk); err != nil {
			return nil, err
		}
	}

	return erased, nil
}
