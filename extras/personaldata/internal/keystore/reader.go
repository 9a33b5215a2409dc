package keystore

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// readAction describes the work of a Reader in errors.
const readAction = "read the keys of personal data"

// Reader reads rows without unwrapping their keys, so it needs no wrapping key. It changes nothing. If the tables did
// not exist when the Reader connected, they count as empty. A Reader is not safe for concurrent use.
type Reader struct {
	conn *pgx.Conn
	// keys and wrappingKeys are the quoted names of the tables.
	keys, wrappingKeys string
	hasTables          bool
}

// NewReader connects to PostgreSQL. The Reader must be closed.
func NewReader(ctx context.Context, database pg.Database, names pg.Names) (*Reader, error) {
	conn, err := database.Connect(ctx)
	if err != nil {
		return nil, err
	}

	r := &Reader{
		conn:         conn,
		keys:         KeysTable(names),
		wrappingKeys: pgx.Identifier{names.Of(schemaSuffix), "wrapping_keys"}.Sanitize(),
	}
	if err := conn.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL`, r.keys).Scan(&r.hasTables); err != nil {
		r.Close(ctx)
		return nil, readstore.StoreError(ctx, readAction, err)
	}

	return r, nil
}

// Close closes the connection.
func (r *Reader) Close(ctx context.Context) { _ = r.conn.Close(ctx) }

// HasTables reports whether the tables exist.
func (r *Reader) HasTables() bool { return r.hasTables }

// Known returns the keys among ids that have a row, in any state.
func (r *Reader) Known(ctx context.Context, ids []encryption.KeyID) (map[encryption.KeyID]bool, error) {
	known := map[encryption.KeyID]bool{}
	if !r.hasTables {
		return known, nil
	}

	for chunk := range slices.Chunk(ids, keysPerStatement) {
		if err := selectIDs(ctx, r.conn, known, `SELECT id FROM `+r.keys+` WHERE id = ANY ($1::uuid[])`, chunk); err != nil {
			return nil, err
		}
	}

	return known, nil
}

// batchSender is a connection or a pool.
type batchSender interface {
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
}

// selectIDs runs a query that finds keys through an index, and adds their IDs to a set.
func selectIDs(ctx context.Context, db batchSender, set map[encryption.KeyID]bool, sql string, args ...any) error {
	var id encryption.KeyID
	var batch pgx.Batch
	batch.Queue(`SELECT set_config('enable_seqscan', 'off', true)`) // see Store.fetch
	batch.Queue(sql, args...).Query(func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, []any{&id}, func() error {
			set[id] = true
			return nil
		})
		return err
	})
	return readstore.StoreError(ctx, readAction, db.SendBatch(ctx, &batch).Close())
}

// Snapshot contains both tables as they were at one moment.
type Snapshot struct {
	// Fingerprints contains the fingerprint of each wrapping key, by ID.
	Fingerprints map[string][]byte
	// Rows reads the rows from the server, in the order of their IDs. Retained keys appear as destroyed. An
	// error ends the sequence.
	Rows iter.Seq2[Row, error]
	// Retained contains the versions of the events whose keys are retained, by stream.
	Retained map[event.Address][]event.Version
}

// WithSnapshot calls use with a snapshot, which is valid until use returns. Only one call for a system can be active at
// a time, also across processes, so that an older snapshot never replaces a newer one. Further calls fail with
// event.ErrUnavailable.
func (r *Reader) WithSnapshot(ctx context.Context, use func(Snapshot) error) error {
	if !r.hasTables {
		return use(Snapshot{Rows: func(func(Row, error) bool) {}})
	}

	// The query of the rows lasts as long as use needs for them, so the server's limits must not apply.
	const begin = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; " + pg.LiftTimeouts
	tx, err := r.conn.BeginTx(ctx, pgx.TxOptions{BeginQuery: begin})
	if err != nil {
		return readstore.StoreError(ctx, readAction, err)
	}
	defer func() { _ = tx.Rollback(ctx) }() // the transaction has changed nothing

	const lock = `SELECT pg_try_advisory_xact_lock(hashtextextended($1, 0))`
	var locked bool
	if err := tx.QueryRow(ctx, lock, "snapshot of "+r.keys).Scan(&locked); err != nil {
		return readstore.StoreError(ctx, readAction, err)
	}
	if !locked {
		return fmt.Errorf("%w: another backup is saving the keys of this system: try again later", event.ErrUnavailable)
	}

	snapshot := Snapshot{Fingerprints: map[string][]byte{}, Rows: r.allRows(ctx, tx)}
	var id string
	var fingerprint []byte
	rows, _ := tx.Query(ctx, `SELECT id, fingerprint FROM `+r.wrappingKeys)
	_, err = pgx.ForEachRow(rows, []any{&id, &fingerprint}, func() error {
		snapshot.Fingerprints[id] = fingerprint
		return nil
	})
	if err != nil {
		return readstore.StoreError(ctx, readAction, err)
	}

	if snapshot.Retained, err = r.findRetained(ctx, tx); err != nil {
		return err
	}

	return use(snapshot)
}

// findRetained implements Snapshot.Retained.
func (r *Reader) findRetained(ctx context.Context, tx pgx.Tx) (map[event.Address][]event.Version, error) {
	retained := map[event.Address][]event.Version{}
	var stream event.Address
	var version event.Version
	rows, _ := tx.Query(ctx, `SELECT tenant, aggregate, stream, version FROM `+r.keys+` WHERE `+IsRetained)
	_, err := pgx.ForEachRow(rows, []any{&stream.Tenant, &stream.Aggregate, &stream.Stream, &version}, func() error {
		retained[stream] = append(retained[stream], version)
		return nil
	})
	return retained, readstore.StoreError(ctx, readAction, err)
}

// allRows implements Snapshot.Rows.
func (r *Reader) allRows(ctx context.Context, tx pgx.Tx) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		// A backup does not migrate the table, which lacks the column until this release has been deployed.
		var readableIn string
		err := tx.QueryRow(ctx, `SELECT coalesce(max(attname::text), 'NULL::text[]') FROM pg_attribute
			WHERE attrelid = to_regclass($1) AND attname = 'readable_in'`, r.keys).Scan(&readableIn)
		if err != nil {
			yield(Row{}, readstore.StoreError(ctx, readAction, err))
			return
		}

		rows, _ := tx.Query(ctx, `
			SELECT id, tenant, aggregate, stream, version, recorded_time, subject, coalesce(wrapping_key, ''), wrapped,
				erased_at, `+readableIn+`
			FROM `+r.keys+` ORDER BY id`)
		defer rows.Close()

		for rows.Next() {
			var row Row
			var erasedAt *time.Time
			err := rows.Scan(&row.ID, &row.Address.Tenant, &row.Address.Aggregate, &row.Address.Stream, &row.Version,
				&row.RecordedTime, &row.Subject, &row.WrappingKey, &row.Wrapped, &erasedAt, &row.ReadableIn)
			if err != nil {
				break // rows.Err returns it
			}

			if erasedAt != nil {
				row.Erase(*erasedAt) // a copy of a retained key would outlive its retention
			}
			if !yield(row, nil) {
				return
			}
		}

		if err := rows.Err(); err != nil {
			yield(Row{}, readstore.StoreError(ctx, readAction, err))
		}
	}
}
