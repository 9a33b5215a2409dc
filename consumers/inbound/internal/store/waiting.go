package store

import (
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// WaitingKeys returns those of the keys that have waiting records.
func (s *Store) WaitingKeys(ctx context.Context, keys []OrderKey) (map[OrderKey]bool, error) {
	encoded := make([][]byte, len(keys))
	for i := range keys {
		encoded[i] = keys[i][:]
	}

	waiting := map[OrderKey]bool{}
	err := s.transact(ctx, "look for waiting records", func(t tables) error {
		var key []byte
		rows := t.query(ctx, `SELECT order_key FROM {s}.waiting_keys WHERE order_key = ANY($1::bytea[])`, encoded)
		_, err := pgx.ForEachRow(rows, []any{&key}, func() error {
			waiting[OrderKey(key)] = true
			return nil
		})
		return err
	})
	return waiting, err
}

// Commit stores the positions, together with those records before them that are not done. The first retry of a record
// that has been attempted is at retryAt. A Commit may be repeated.
func (l *Lease) Commit(
	ctx context.Context,
	positions []foreigntopic.Position,
	records []Record,
	retryAt time.Time,
) error {
	offsets, epochs := toColumns(positions)
	return l.transact(ctx, "store the progress", func(t tables) (int64, error) {
		added, err := l.store.withoutCommitted(ctx, t, records)
		if err != nil {
			return 0, err
		}

		revision, err := l.update(ctx, t, `offsets = $4, epochs = $5, revision = revision + 1`, offsets, epochs)
		if err != nil {
			return 0, err
		}

		return revision, t.insert(ctx, l.store.name, added, retryAt)
	})
}

// withoutCommitted returns the records that the stored positions have not passed. A Commit whose response was lost has
// stored the others. They must not be stored again, because they may have been processed or dropped since.
func (s *Store) withoutCommitted(ctx context.Context, t tables, records []Record) ([]Record, error) {
	if len(records) == 0 {
		return nil, nil
	}

	stored, err := s.lockState(ctx, t)
	if err != nil {
		return nil, err
	}

	isCommitted := func(r Record) bool { return r.Kafka.Offset < stored.In(int(r.Kafka.Partition)).Offset }
	return slices.DeleteFunc(slices.Clone(records), isCommitted), nil
}

// Due returns the first waiting record of each key that is due at now, for at most maxKeys keys. It returns no further
// records once their values have maxBytes.
func (s *Store) Due(ctx context.Context, now time.Time, maxKeys, maxBytes int) (records []Record, err error) {
	err = s.transact(ctx, "read the records that are due", func(t tables) error {
		rows := t.query(ctx, `SELECT `+recordColumns+` FROM (
				SELECT first.*, sum(first.bytes) OVER (ORDER BY due.due_at, first.id) - first.bytes AS bytes_before
				FROM (
					SELECT order_key, due_at FROM {s}.waiting_keys WHERE inbound = $1 AND due_at <= $2
					ORDER BY due_at LIMIT $3
				) AS due, LATERAL (
					SELECT *, coalesce(octet_length(value), 0) AS bytes FROM {s}.records
					WHERE order_key = due.order_key AND NOT dead ORDER BY id LIMIT 1
				) AS first
			) AS heads WHERE bytes_before < $4`,
			s.name, now, maxKeys, maxBytes)
		records, err = pgx.CollectRows(rows, scanRecord)
		return err
	})
	return records, err
}

// Retried is the result of an attempt at a waiting record.
type Retried struct {
	// Record has the new state of the record.
	Record
	// Done means that the record is no longer needed.
	Done bool
	// DueAt is when the record's key is attempted next, if it still has waiting records.
	DueAt time.Time
}

// Settle stores the results of attempts at the records that Due has returned.
func (l *Lease) Settle(ctx context.Context, results []Retried) error {
	var (
		ids              []int64
		orderKeys        [][]byte
		done, dead       []bool
		tenants, reasons []string
		attempts         []int32
		since, dueAt     []time.Time
	)
	for _, r := range results {
		orderKey := r.OrderKey(l.store.name)
		ids = append(ids, r.ID)
		orderKeys = append(orderKeys, orderKey[:])
		done = append(done, r.Done)
		dead = append(dead, r.Dead)
		tenants = append(tenants, r.Tenant)
		reasons = append(reasons, printable(r.Reason))
		attempts = append(attempts, int32(r.Attempts))
		since = append(since, r.Since)
		dueAt = append(dueAt, r.DueAt)
	}

	return l.transact(ctx, "store the results of retries", func(t tables) (int64, error) {
		revision, err := l.update(ctx, t, `revision = revision + $4::boolean::integer`, slices.Contains(done, true))
		if err != nil {
			return 0, err
		}

		// The conditions with ANY let every plan use the primary keys.
		_, err = t.exec(ctx, `WITH result AS (
				SELECT * FROM unnest($1::bigint[], $2::bytea[], $3::boolean[], $4::boolean[], $5::text[], $6::text[],
					$7::integer[], $8::timestamptz[], $9::timestamptz[])
					AS given (id, order_key, done, dead, tenant, reason, attempts, since, due_at)
			), deleted AS (
				DELETE FROM {s}.records WHERE id = ANY(ARRAY(SELECT id FROM result WHERE done))
			), updated AS (
				UPDATE {s}.records AS r SET dead = result.dead, tenant = result.tenant, reason = result.reason,
					attempts = result.attempts, since = result.since
				FROM result WHERE r.id = ANY($1) AND r.id = result.id AND NOT result.done
			)
			UPDATE {s}.waiting_keys AS k SET due_at = result.due_at
			FROM result WHERE k.order_key = ANY($2) AND k.order_key = result.order_key`,
			ids, orderKeys, done, dead, tenants, reasons, attempts, since, dueAt)
		if err != nil {
			return 0, err
		}

		return revision, t.removeIdleKeys(ctx, orderKeys)
	})
}

// removeIdleKeys removes those of the keys that have no waiting records any more.
func (t tables) removeIdleKeys(ctx context.Context, orderKeys [][]byte) error {
	// A scalar subquery is evaluated for each key. NOT EXISTS could become a join that reads all waiting records.
	_, err := t.exec(ctx, `DELETE FROM {s}.waiting_keys AS k WHERE order_key = ANY($1::bytea[])
		AND (SELECT id FROM {s}.records WHERE order_key = k.order_key AND NOT dead LIMIT 1) IS NULL`, orderKeys)
	return err
}
