package results

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// row is an experiment while events are folded into it.
type row struct {
	version, stored event.Version
	state           any
	defined         time.Time
}

// fold applies the events of experiments to their rows.
func (m Model) fold(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	rows, err := m.load(ctx, tx, b)
	if err != nil {
		return err
	}

	for i := range b.Events {
		e := &b.Events[i]
		r := rows[e.Stream]
		next, err := b.Follows(e, r.version)
		if err != nil {
			return err
		}
		if !next {
			continue
		}

		r.state = m.Type.Evolve(r.state, e.Body)
		r.version = e.Version
		if r.defined.IsZero() {
			r.defined = e.RecordedTime
		}
	}

	return m.store(ctx, tx, rows)
}

func (m Model) load(ctx context.Context, tx pgx.Tx, b *runner.Batch) (map[event.StreamID]*row, error) {
	rows := map[event.StreamID]*row{}
	var ids []string
	for i := range b.Events {
		if id := b.Events[i].Stream; rows[id] == nil {
			rows[id] = &row{state: m.Type.Initial()}
			ids = append(ids, string(id))
		}
	}

	stored, _ := tx.Query(ctx, `SELECT id, version, state, defined_at FROM experiments WHERE id = ANY($1)`, ids)
	var id string
	var version event.Version
	var state []byte
	var defined time.Time
	_, err := pgx.ForEachRow(stored, []any{&id, &version, &state, &defined}, func() (err error) {
		r := rows[event.StreamID(id)]
		r.version = version
		r.stored = version
		r.defined = defined
		r.state, err = m.Type.Codec.DecodeState(state)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("load experiments: %w", err)
	}

	return rows, nil
}

func (m Model) store(ctx context.Context, tx pgx.Tx, rows map[event.StreamID]*row) error {
	var q pgx.Batch
	for _, id := range slices.Sorted(maps.Keys(rows)) { // always in the same order, to avoid deadlocks
		r := rows[id]
		if r.version == r.stored {
			continue
		}

		state, err := m.Type.Codec.EncodeState(nil, r.state)
		if err != nil {
			return fmt.Errorf("state of experiment %s: %w", id, err)
		}

		text, err := m.Type.Codec.JSON(r.state)
		if err != nil {
			return fmt.Errorf("state of experiment %s: %w", id, err)
		}

		q.Queue(`INSERT INTO experiments (id, version, state, document, status, defined_at) VALUES ($1, $2, $3, $4::json, $4::json->>'status', $5)
			ON CONFLICT (id) DO UPDATE SET version = excluded.version, state = excluded.state, document = excluded.document, status = excluded.status`,
			string(id), int64(r.version), state, string(text), r.defined)
	}

	if q.Len() == 0 {
		return nil
	}

	if err := tx.SendBatch(ctx, &q).Close(); err != nil {
		return fmt.Errorf("store experiments: %w", err)
	}

	return nil
}
