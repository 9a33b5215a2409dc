package store

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
)

// AllDeadLetters selects all dead letters, in place of the ID of one record.
const AllDeadLetters int64 = 0

// selected is the condition for the records that the inbound $1 and the ID $2 select.
const selected = `inbound = $1 AND (id = $2 OR $2 = 0 AND dead)`

// Count returns the numbers of waiting records and of dead letters.
func (s *Store) Count(ctx context.Context) (waiting, dead int, err error) {
	err = s.transact(ctx, "count the stored records", func(t tables) error {
		return t.queryRow(ctx, `SELECT count(*) FILTER (WHERE NOT dead), count(*) FILTER (WHERE dead)
			FROM {s}.records WHERE inbound = $1`, s.name).Scan(&waiting, &dead)
	})
	return waiting, dead, err
}

// List returns the first dead letters or waiting records, without their values and headers, and with at most 200 bytes
// of their keys. A limit of 0 means all.
func (s *Store) List(ctx context.Context, dead bool, limit int) (records []Record, err error) {
	err = s.transact(ctx, "list the stored records", func(t tables) error {
		rows := t.query(ctx, `SELECT `+summaryColumns+` FROM {s}.records WHERE inbound = $1 AND dead = $2
			ORDER BY id LIMIT nullif($3, 0)`, s.name, dead, limit)
		records, err = pgx.CollectRows(rows, scanRecord)
		return err
	})
	return records, err
}

// Get returns a stored record, or nil if there is none with this ID.
func (s *Store) Get(ctx context.Context, id int64) (record *Record, err error) {
	err = s.transact(ctx, "read a stored record", func(t tables) error {
		rows := t.query(ctx, `SELECT `+recordColumns+` FROM {s}.records WHERE inbound = $1 AND id = $2`, s.name, id)
		found, err := pgx.CollectRows(rows, scanRecord)
		if len(found) > 0 {
			record = &found[0]
		}

		return err
	})
	return record, err
}

// Blocker returns the ID of the first waiting record of a waiting record's key. It returns 0 if the record is the first
// itself, or does not wait.
func (s *Store) Blocker(ctx context.Context, id int64) (blocker int64, err error) {
	err = s.transact(ctx, "find the first record of a key", func(t tables) error {
		return t.queryRow(ctx, `SELECT coalesce(min(id), 0) FROM {s}.records WHERE NOT dead AND id < $2
			AND order_key = (SELECT order_key FROM {s}.records WHERE inbound = $1 AND id = $2 AND NOT dead)`,
			s.name, id).Scan(&blocker)
	})
	return blocker, err
}

// Retry makes the selected records wait from now on, and makes their keys due. It returns the number of records.
func (s *Store) Retry(ctx context.Context, id int64, now time.Time) (count int, err error) {
	err = s.transact(ctx, "mark records for a retry", func(t tables) error {
		if err := s.beginIntervention(ctx, t); err != nil {
			return err
		}

		return t.queryRow(ctx, `WITH marked AS (
				UPDATE {s}.records SET dead = false, since = $3 WHERE `+selected+` RETURNING order_key
			), due AS (
				INSERT INTO {s}.waiting_keys (order_key, inbound, due_at)
				SELECT DISTINCT order_key, $1, $4::timestamptz FROM marked
				ON CONFLICT (order_key) DO UPDATE SET due_at = excluded.due_at
			)
			SELECT count(*) FROM marked`, s.name, id, now, Immediately).Scan(&count)
	})
	return count, err
}

// Selection selects the records to drop.
type Selection struct {
	// ID is the ID of one record, or AllDeadLetters. Waiting applies only to the latter.
	ID int64
	// Waiting also selects all waiting records.
	Waiting bool
}

// Drop deletes the selected records, and returns their number. They stay dropped in a replay.
func (s *Store) Drop(ctx context.Context, selection Selection) (count int, err error) {
	const condition = `(` + selected + ` OR inbound = $1 AND $3)`
	args := []any{selection.ID, selection.Waiting}

	err = s.transact(ctx, "drop records", func(t tables) error {
		if err := s.beginIntervention(ctx, t); err != nil {
			return err
		}

		_, err := t.exec(ctx, `INSERT INTO {s}.dropped
			SELECT inbound, topic_id, partition, "offset", timestamp_ms FROM {s}.records
			WHERE `+condition+` ON CONFLICT DO NOTHING`, append([]any{s.name}, args...)...)
		if err != nil {
			return err
		}

		count, err = s.deleteRecords(ctx, t, condition, args...)
		return err
	})
	return count, err
}

// IsDeadOrDropped reports whether a record that is read again is a dead letter, or an operator has dropped it.
func (s *Store) IsDeadOrDropped(ctx context.Context, r *Record) (found bool, err error) {
	const isRecord = `(inbound, topic_id, partition, "offset", timestamp_ms) = ($1, $2, $3, $4, $5)`
	err = s.transact(ctx, "look for a dead or dropped record", func(t tables) error {
		return t.queryRow(ctx, `SELECT EXISTS (SELECT FROM {s}.dropped WHERE `+isRecord+`)
			OR EXISTS (SELECT FROM {s}.records WHERE dead AND `+isRecord+`)`,
			s.name, r.TopicID[:], r.Kafka.Partition, r.Kafka.Offset, r.Kafka.Timestamp.UnixMilli()).Scan(&found)
	})
	return found, err
}

// deleteRecords deletes the records that match a condition, whose arguments follow the inbound's name. Records that
// have waited for them become due.
func (s *Store) deleteRecords(ctx context.Context, t tables, condition string, args ...any) (count int, err error) {
	var orderKeys [][]byte
	err = t.queryRow(ctx, `WITH dropped AS (DELETE FROM {s}.records WHERE `+condition+` RETURNING order_key, dead)
		SELECT count(*), array_agg(order_key) FILTER (WHERE NOT dead) FROM dropped`, append([]any{s.name}, args...)...).
		Scan(&count, &orderKeys)
	if err != nil {
		return 0, err
	}

	_, err = t.exec(ctx, `UPDATE {s}.waiting_keys SET due_at = $2 WHERE order_key = ANY($1::bytea[])`,
		orderKeys, Immediately)
	if err != nil {
		return 0, err
	}

	return count, t.removeIdleKeys(ctx, orderKeys)
}

// These are conditions on the records of the inbound $1 and the topic $2, for a seek that moves the partitions $3 to
// the corresponding offsets in $4.
const (
	inMoved       = `inbound = $1 AND topic_id = $2 AND partition = ANY ($3::integer[])`
	isReadAgain   = `"offset" >= ($4::bigint[])[array_position($3::integer[], partition)]`
	removedBySeek = inMoved + ` AND NOT dead`
)

// SeekCounts contains the numbers of the records that a seek concerns.
type SeekCounts struct {
	// Dead counts the dead letters from the new offsets on, and Dropped the dropped ones.
	Dead    int
	Dropped int64
	// Skipped counts the waiting records before the new offsets.
	Skipped int64
}

// CountForSeek counts the records for a seek to the given offsets, which are by partition.
func (s *Store) CountForSeek(ctx context.Context, topicID [16]byte, to map[int]int64) (counts SeekCounts, err error) {
	partitions, offsets := splitOffsets(to)
	err = s.transact(ctx, "count the stored records", func(t tables) error {
		return t.queryRow(ctx, `SELECT count(*) FILTER (WHERE dead AND `+isReadAgain+`),
				count(*) FILTER (WHERE NOT dead AND NOT `+isReadAgain+`),
				(SELECT count(*) FROM {s}.dropped WHERE `+inMoved+` AND `+isReadAgain+`)
			FROM {s}.records WHERE `+inMoved, s.name, topicID[:], partitions, offsets).
			Scan(&counts.Dead, &counts.Skipped, &counts.Dropped)
	})
	return counts, err
}

func splitOffsets(byPartition map[int]int64) (partitions []int32, offsets []int64) {
	for partition, offset := range byPartition {
		partitions = append(partitions, int32(partition))
		offsets = append(offsets, offset)
	}

	return partitions, offsets
}

// beginIntervention locks the inbound's row, and counts a change by an operator.
func (s *Store) beginIntervention(ctx context.Context, t tables) error {
	if err := s.lock(ctx, t); err != nil {
		return err
	}

	_, err := t.exec(ctx, `UPDATE {s}.inbounds SET interventions = interventions + 1 WHERE name = $1`, s.name)
	return err
}
