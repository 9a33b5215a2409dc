package results

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// row is an experiment while events are folded into it.
type row struct {
	// version includes the events of the current batch. storedVersion is the version in the table.
	version, storedVersion event.Version
	state                  any
	definedAt              time.Time
}

// fold applies the events of experiments to their rows.
func (m Model) fold(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	rows, err := m.load(ctx, tx, batch)
	if err != nil {
		return err
	}

	for i := range batch.Events {
		recorded := &batch.Events[i]
		current := rows[recorded.Stream]
		isNext, err := batch.Follows(recorded, current.version)
		if err != nil {
			return err
		}
		if !isNext {
			continue
		}

		current.state = m.Type.Evolve(current.state, recorded.Body)
		current.version = recorded.Version
		if current.definedAt.IsZero() {
			current.definedAt = recorded.RecordedTime
		}
	}

	return m.store(ctx, tx, rows)
}

// load returns a row for each experiment in the batch. A new experiment has the initial state.
func (m Model) load(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) (map[event.StreamID]*row, error) {
	rows := map[event.StreamID]*row{}
	var ids []string
	for i := range b.Events {
		if id := b.Events[i].Stream; rows[id] == nil {
			rows[id] = &row{state: m.Type.Initial()}
			ids = append(ids, string(id))
		}
	}

	// ForEachRow returns the error of Query.
	stored, _ := tx.Query(ctx, `SELECT id, version, state, defined_at FROM experiments WHERE id = ANY($1)`, ids)
	var id string
	var version event.Version
	var state []byte
	var defined time.Time
	_, err := pgx.ForEachRow(stored, []any{&id, &version, &state, &defined}, func() (err error) {
		r := rows[event.StreamID(id)]
		r.version = version
		r.storedVersion = version
		r.definedAt = defined
		r.state, err = m.Type.Codec.DecodeState(state)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("load experiments: %w", err)
	}

	return rows, nil
}

const upsertExperiment = `INSERT INTO experiments (id, version, state, document, status, defined_at)
	VALUES ($1, $2, $3, $4::json, $4::json->>'status', $5)
	ON CONFLICT (id) DO UPDATE
	SET version = excluded.version, state = excluded.state, document = excluded.document, status = excluded.status`

// store writes the rows that have changed.
func (m Model) store(ctx context.Context, tx pgx.Tx, rows map[event.StreamID]*row) error {
	var batch pgx.Batch
	for _, id := range slices.Sorted(maps.Keys(rows)) { // always in the same order, to avoid deadlocks
		current := rows[id]
		if current.version == current.storedVersion {
			continue
		}

		state, err := m.Type.Codec.EncodeState(nil, current.state)
		if err != nil {
			return fmt.Errorf("state of experiment %s: %w", id, err)
		}

		text, err := m.Type.Codec.JSON(current.state)
		if err != nil {
			return fmt.Errorf("state of experiment %s: %w", id, err)
		}

		batch.Queue(upsertExperiment, string(id), int64(current.version), state, string(text), current.definedAt)
	}

	if batch.Len() == 0 {
		return nil
	}

	if err := tx.SendBatch(ctx, &batch).Close(); err != nil {
		return fmt.Errorf("store experiments: %w", err)
	}

	return nil
}
