package store

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// line is a value in a backup (docs/format/inbound.md). It has either Offsets and Saved, or Job, or Doubt.
// The line with the offsets of an inbound comes before the lines with its records.
type line struct {
	Inbound    string    `json:"inbound"`
	TopicID    []byte    `json:"topicId,omitempty"`
	Offsets    []int64   `json:"offsets,omitempty"`
	Epochs     []int32   `json:"epochs,omitempty"`
	ReplayEnds []int64   `json:"replayEnds,omitempty"`
	Saved      time.Time `json:"saved,omitzero"`
	Job        *jobs.Row `json:"job,omitempty"`
	// Doubt is the reason why the inbound was waiting for an operator.
	Doubt string `json:"doubt,omitempty"`
}

// Save writes one snapshot of all inbounds, including those that the program no longer has. The tables must exist.
func Save(ctx context.Context, conn *pgx.Conn, names pg.Names, write func(any) error) error {
	snapshot := pgx.TxOptions{BeginQuery: "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; " + pg.LiftTimeouts}
	return pgx.BeginTxFunc(ctx, conn, snapshot, func(tx pgx.Tx) error {
		t := tablesIn(tx, names)
		rows := t.query(ctx, `SELECT name, topic_id, offsets, epochs, replay_ends
			FROM {s}.inbounds WHERE offsets IS NOT NULL ORDER BY name`)
		inbounds, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (line, error) {
			progress := line{Saved: time.Now().UTC()}
			err := row.Scan(&progress.Inbound, &progress.TopicID, &progress.Offsets, &progress.Epochs,
				&progress.ReplayEnds)
			return progress, err
		})
		if err != nil {
			return err
		}

		for _, progress := range inbounds {
			if err := write(progress); err != nil {
				return err
			}

			saveJob := func(job jobs.Row) error { return write(line{Inbound: progress.Inbound, Job: &job}) }
			if err := jobqueue.EachRow(ctx, tx, names, progress.Inbound, true, saveJob); err != nil {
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
	names pg.Names,
	values iter.Seq2[json.RawMessage, error],
	withoutTenants []string,
	stamp Stamp,
) ([]*Restored, error) {
	r := &restorer{withoutTenants: withoutTenants, stamp: stamp}
	err := pg.WithoutTimeouts(ctx, conn, func(tx pgx.Tx) error {
		r.tables = tablesIn(tx, names)
		if err := r.clear(ctx); err != nil {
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
		_, err := r.exec(ctx, `UPDATE {s}.inbounds SET verified_at = now()`)
		return err
	})
	return r.restored, err
}

// restorer inserts the lines of a backup.
type restorer struct {
	tables
	withoutTenants []string
	stamp          Stamp
	restored       []*Restored
	// current is the last element of restored. batch contains its records that have not been inserted.
	current    *Restored
	batch      []jobs.Row
	batchBytes int
}

// clear deletes the state of all inbounds.
func (r *restorer) clear(ctx context.Context) error {
	former, err := pgx.CollectRows(r.query(ctx, `DELETE FROM {s}.inbounds RETURNING name`), pgx.RowTo[string])
	if err != nil {
		return err
	}

	for _, name := range former {
		if err := jobqueue.DiscardAll(ctx, r.tx, r.names, name); err != nil {
			return err
		}
	}

	// The table of jobs is about to grow, as in jobqueue.WithIndexScans.
	_, err = r.exec(ctx, `SET LOCAL enable_seqscan = off; SET LOCAL jit = off`)
	return err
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
	case l.Job == nil && (l.Offsets == nil || len(l.TopicID) != len(Progress{}.TopicID)):
		return fmt.Errorf("%w: a line of the inbound %.100q has neither offsets nor a job",
			event.ErrCorrupt, l.Inbound)
	case l.Job == nil:
		return r.addInbound(ctx, l)
	case r.current == nil || r.current.Name != l.Inbound:
		return fmt.Errorf("%w: a record of the inbound %.100q comes before its offsets", event.ErrCorrupt, l.Inbound)
	case slices.Contains(r.withoutTenants, l.Job.Address().Tenant):
		return nil
	case l.Job.State == jobs.Dead:
		r.current.Dead++
	case l.Job.State == jobs.Waiting:
		r.current.Waiting++
	}

	if l.Job.State != jobs.Dropped && l.Job.Address().Tenant == "" {
		r.current.WithoutTenant++
	}

	r.batch = append(r.batch, *l.Job)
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

	progress := Progress{TopicID: [16]byte(l.TopicID), Positions: fromColumns(l.Offsets, l.Epochs), Stamp: r.stamp}
	progress.ReplayEnds = l.ReplayEnds
	r.current = &Restored{Name: l.Inbound, Progress: progress, Saved: l.Saved}
	r.restored = append(r.restored, r.current)
	return r.writeProgress(ctx, l.Inbound, progress)
}

func (r *restorer) flush(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}

	err := r.addJobs(ctx, jobqueue.TopicShard(r.names, r.current.Name), r.batch)
	r.batch = nil
	r.batchBytes = 0
	return err
}
