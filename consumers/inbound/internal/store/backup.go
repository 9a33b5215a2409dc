package store

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// line is a value in a backup (docs/format/inbound.md). It has either Offsets and Saved, or Record, or Dropped, or
// Doubt. The line with the offsets of an inbound comes before the lines with its records.
type line struct {
	Inbound    string         `json:"inbound"`
	TopicID    []byte         `json:"topicId"`
	Offsets    []int64        `json:"offsets,omitempty"`
	Epochs     []int32        `json:"epochs,omitempty"`
	ReplayEnds []int64        `json:"replayEnds,omitempty"`
	Saved      time.Time      `json:"saved,omitzero"`
	Record     *savedRecord   `json:"record,omitempty"`
	Dropped    *droppedRecord `json:"dropped,omitempty"`
	// Doubt is the reason why the inbound was waiting for an operator.
	Doubt string `json:"doubt,omitempty"`
	// LastNumber accompanies Offsets. It is the highest number that a record of any inbound has had.
	LastNumber int64 `json:"lastNumber,omitempty"`
}

type savedRecord struct {
	Number    int64     `json:"number"`
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Epoch     int32     `json:"epoch,omitempty"`
	Timestamp int64     `json:"timestamp"`
	Key       []byte    `json:"key"`
	Value     []byte    `json:"value"`
	Headers   []header  `json:"headers,omitempty"`
	Tenant    string    `json:"tenant,omitempty"`
	Dead      bool      `json:"dead,omitempty"`
	Reason    string    `json:"reason,omitempty"`
	Attempts  int       `json:"attempts,omitempty"`
	Since     time.Time `json:"since"`
	ReadAgain bool      `json:"readAgain,omitempty"`
}

// droppedRecord is a row of the table dropped.
type droppedRecord struct {
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
	Timestamp int64 `json:"timestamp"`
}

func lineOf(inbound string, r Record) line {
	return line{Inbound: inbound, TopicID: r.TopicID[:], Record: &savedRecord{
		Number:    r.ID,
		Topic:     r.Kafka.Topic,
		Partition: r.Kafka.Partition,
		Offset:    r.Kafka.Offset,
		Epoch:     r.Kafka.LeaderEpoch,
		Timestamp: r.Kafka.Timestamp.UnixMilli(),
		Key:       r.Kafka.Key,
		Value:     r.Kafka.Value,
		Headers:   headersOf(r.Kafka),
		Tenant:    r.Tenant,
		Dead:      r.Dead,
		Reason:    r.Reason,
		Attempts:  r.Attempts,
		Since:     r.Since.UTC(),
		ReadAgain: r.ReadAgain,
	}}
}

func (l *line) record() Record {
	saved := l.Record
	return Record{
		ID:      saved.Number,
		TopicID: [16]byte(l.TopicID),
		Kafka: &kgo.Record{
			Topic:       saved.Topic,
			Partition:   saved.Partition,
			Offset:      saved.Offset,
			LeaderEpoch: saved.Epoch,
			Timestamp:   time.UnixMilli(saved.Timestamp),
			Key:         saved.Key,
			Value:       saved.Value,
			Headers:     kafkaHeaders(saved.Headers),
		},
		Tenant:    saved.Tenant,
		Dead:      saved.Dead,
		Reason:    saved.Reason,
		Attempts:  saved.Attempts,
		Since:     saved.Since,
		ReadAgain: saved.ReadAgain,
	}
}

// Save writes one snapshot of all inbounds, including those that the program no longer has. The tables must exist.
func Save(ctx context.Context, conn *pgx.Conn, names pgschema.Names, write func(any) error) error {
	snapshot := pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly}
	return pgx.BeginTxFunc(ctx, conn, snapshot, func(tx pgx.Tx) error {
		t := tablesIn(tx, names)
		rows := t.query(ctx, `SELECT name, topic_id, offsets, epochs, replay_ends,
				(SELECT last_value FROM {s}.records_id_seq)
			FROM {s}.inbounds WHERE offsets IS NOT NULL ORDER BY name`)
		inbounds, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (line, error) {
			progress := line{Saved: time.Now().UTC()}
			err := row.Scan(&progress.Inbound, &progress.TopicID, &progress.Offsets, &progress.Epochs,
				&progress.ReplayEnds, &progress.LastNumber)
			return progress, err
		})
		if err != nil {
			return err
		}

		for _, progress := range inbounds {
			if err := write(progress); err != nil {
				return err
			}

			if err := t.saveRecords(ctx, progress.Inbound, write); err != nil {
				return err
			}

			if err := t.saveDropped(ctx, progress.Inbound, write); err != nil {
				return err
			}
		}

		return nil
	})
}

// SaveDoubt writes that an inbound waits for an operator, so that it also waits after a restore. Call it after Save.
func SaveDoubt(inbound, reason string, write func(any) error) error {
	return write(line{Inbound: inbound, Doubt: reason})
}

func (t tables) saveRecords(ctx context.Context, inbound string, write func(any) error) error {
	rows := t.query(ctx, `SELECT `+recordColumns+` FROM {s}.records WHERE inbound = $1 ORDER BY id`, inbound)
	defer rows.Close()

	for rows.Next() {
		record, err := scanRecord(rows)
		if err != nil {
			return err
		}

		if err := write(lineOf(inbound, record)); err != nil {
			return err
		}
	}

	return rows.Err()
}

func (t tables) saveDropped(ctx context.Context, inbound string, write func(any) error) error {
	dropped := line{Inbound: inbound, Dropped: &droppedRecord{}}
	columns := []any{&dropped.TopicID, &dropped.Dropped.Partition, &dropped.Dropped.Offset, &dropped.Dropped.Timestamp}
	rows := t.query(ctx, `SELECT topic_id, partition, "offset", timestamp_ms FROM {s}.dropped WHERE inbound = $1
		ORDER BY 1, 2, 3`, inbound)
	_, err := pgx.ForEachRow(rows, columns, func() error { return write(dropped) })
	return err
}

// Restored describes the restored state of an inbound.
type Restored struct {
	Name string
	Progress
	// Saved is when the backup read the state.
	Saved         time.Time
	Waiting, Dead int
	// WithoutTenant is the number of restored records whose tenant is not known.
	WithoutTenant int
}

// Restore inserts records in batches of at most this many records, or this many bytes of lines.
const (
	restoreBatchRecords = 1000
	restoreBatchBytes   = 8 << 20
)

// Restore replaces the state of all inbounds with the values that Save has written, except for the records of the
// given tenants. Each progress gets the stamp. The tables must exist. If a value is invalid, the error wraps
// event.ErrCorrupt.
func Restore(
	ctx context.Context,
	conn *pgx.Conn,
	names pgschema.Names,
	values iter.Seq2[json.RawMessage, error],
	withoutTenants []string,
	stamp Stamp,
) ([]*Restored, error) {
	r := &restorer{withoutTenants: withoutTenants, stamp: stamp}
	err := pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
		r.tables = tablesIn(tx, names)
		if _, err := r.exec(ctx, `TRUNCATE {s}.inbounds, {s}.records, {s}.waiting_keys, {s}.dropped`); err != nil {
			return err
		}

		for value, err := range values {
			if err != nil {
				return err
			}

			if err := r.add(ctx, value); err != nil {
				return err
			}
		}

		if err := r.flush(ctx); err != nil {
			return err
		}

		// The restored log has no commands for later records yet. So if a failover returns to this state, these
		// records can be read again.
		if _, err := r.exec(ctx, `UPDATE {s}.inbounds SET verified_at = now()`); err != nil {
			return err
		}

		return r.reserveNumbers(ctx)
	})
	return r.restored, err
}

// restorer inserts the lines of a backup.
type restorer struct {
	tables
	withoutTenants []string
	stamp          Stamp
	restored       []*Restored
	lastNumber     int64
	// current is the last element of restored. batch contains its records that have not been inserted.
	current    *Restored
	batch      []Record
	batchBytes int
}

func (r *restorer) add(ctx context.Context, value json.RawMessage) error {
	var l line
	if err := json.Unmarshal(value, &l); err != nil {
		return fmt.Errorf("%w: a line of the backup: %w", event.ErrCorrupt, err)
	}

	switch {
	case l.Doubt != "":
		_, err := r.exec(ctx, `INSERT INTO {s}.inbounds (name, doubt) VALUES ($1, $2)
			ON CONFLICT (name) DO UPDATE SET doubt = excluded.doubt`, l.Inbound, l.Doubt)
		return err
	case len(l.TopicID) != len(Progress{}.TopicID):
		return fmt.Errorf("%w: a line of the inbound %.100q has no topic ID", event.ErrCorrupt, l.Inbound)
	case l.Dropped != nil:
		_, err := r.exec(ctx, `INSERT INTO {s}.dropped VALUES ($1, $2, $3, $4, $5) ON CONFLICT DO NOTHING`,
			l.Inbound, l.TopicID, l.Dropped.Partition, l.Dropped.Offset, l.Dropped.Timestamp)
		return err
	case l.Record == nil:
		return r.addInbound(ctx, l)
	case r.current == nil || r.current.Name != l.Inbound:
		return fmt.Errorf("%w: a record of the inbound %.100q comes before its offsets", event.ErrCorrupt, l.Inbound)
	case slices.Contains(r.withoutTenants, l.Record.Tenant):
		return nil
	case l.Record.Dead:
		r.current.Dead++
	default:
		r.current.Waiting++
	}

	if l.Record.Tenant == "" {
		r.current.WithoutTenant++
	}

	r.batch = append(r.batch, l.record())
	r.batchBytes += len(value)
	if len(r.batch) < restoreBatchRecords && r.batchBytes < restoreBatchBytes {
		return nil
	}

	return r.flush(ctx)
}

func (r *restorer) addInbound(ctx context.Context, l line) error {
	if err := r.flush(ctx); err != nil {
		return err
	}

	r.lastNumber = max(r.lastNumber, l.LastNumber)
	progress := Progress{TopicID: [16]byte(l.TopicID), Positions: fromColumns(l.Offsets, l.Epochs), Stamp: r.stamp}
	progress.ReplayEnds = l.ReplayEnds
	r.current = &Restored{Name: l.Inbound, Progress: progress, Saved: l.Saved}
	r.restored = append(r.restored, r.current)
	return r.writeProgress(ctx, l.Inbound, progress)
}

// reserveNumbers keeps new records from getting a number that an operator may have noted for another record.
func (r *restorer) reserveNumbers(ctx context.Context) error {
	_, err := r.exec(ctx, `SELECT setval('{s}.records_id_seq',
			greatest(last_value, $1, (SELECT max(id) FROM {s}.records)))
		FROM {s}.records_id_seq`, r.lastNumber)
	return err
}

func (r *restorer) flush(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}

	err := r.insert(ctx, r.current.Name, r.batch, r.current.Saved)
	r.batch = nil
	r.batchBytes = 0
	return err
}
