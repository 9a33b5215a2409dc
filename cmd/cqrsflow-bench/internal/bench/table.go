package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// table is the baseline of the benchmark "shop": a table of events in PostgreSQL, behind the same command endpoints. A
// command takes two round trips. The first reads the order's row, which is also its snapshot. The second appends the
// events and writes the row, in one durable transaction. The primary key rejects concurrent commands, and the unique
// key rejects repeated commands. The rows and their indexes match the shop's list. There are no policies and no other
// read models.
type table struct{ *Database }

// newTable creates the tables of the baseline, and returns its HTTP handler.
func newTable(ctx context.Context, d *Database) (http.Handler, error) {
	if err := d.createStates(ctx, "bare"); err != nil {
		return nil, err
	}

	_, err := d.Store.Pool().Exec(ctx, `CREATE TABLE bare.events (
		position bigserial, stream text, version bigint, type text NOT NULL, data bytea NOT NULL, command_id text,
		recorded_at timestamptz NOT NULL, PRIMARY KEY (stream, version), UNIQUE (stream, command_id))`)
	if err != nil {
		return nil, fmt.Errorf("create the table of events: %w", err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/orders/{id}/{command}", func(w http.ResponseWriter, r *http.Request) {
		state, err := table{d}.handle(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}

		_, _ = w.Write(state) // the client reports a failed write
	})
	return mux, nil
}

// createStates creates a schema with a table "states" that has the columns and indexes of the shop's list.
func (d *Database) createStates(ctx context.Context, schema string) error {
	sql := strings.ReplaceAll(bareTable, " bare", " "+schema)
	for _, index := range (lists.Model{List: d.List}).Indexes() {
		sql += "; CREATE INDEX ON " + schema + "." + index
	}

	if _, err := d.Store.Pool().Exec(ctx, sql); err != nil {
		return fmt.Errorf("create the table %s.states: %w", schema, err)
	}

	return nil
}

// handle executes a command and returns the resulting state as JSON.
func (t table) handle(r *http.Request) ([]byte, error) {
	command, _ := orderType.Command(r.PathValue("command"))
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}

	body, err := orderType.Codec.DecodeCommand(command.Type, schemas.ContentTypeJSON, text)
	if err != nil {
		return nil, err
	}

	if violations := orderType.Codec.ValidateCommand(body); violations != nil {
		return nil, fmt.Errorf("%w: %v", event.ErrInvalid, violations)
	}

	row, err := t.load(r.Context(), event.StreamID(r.PathValue("id")))
	if err != nil {
		return nil, err
	}

	events, err := orderType.Decide(event.Command{Stream: row.ID, Time: row.RecordedTime}, body, row.State)
	if err != nil {
		return nil, err
	}

	var tx pgx.Batch // one transaction
	id := new(r.Header.Get("Idempotency-Key"))
	for _, e := range events {
		typ, _, data, err := orderType.Codec.EncodeEvent(nil, e)
		if err != nil {
			return nil, err
		}

		row.State = orderType.Funcs.Apply(row.State, e)
		row.Version++
		tx.Queue(`INSERT INTO bare.events (stream, version, type, data, command_id, recorded_at)
			VALUES ($1, $2, $3, $4, $5, $6)`,
			string(row.ID), int64(row.Version), typ, data, id, row.RecordedTime)
		id = nil // only the first event stores the command ID, because the ID must be unique
	}

	columns, err := columnsOf(t.List, []Row{row})
	if err != nil {
		return nil, err
	}

	tx.Queue(bareUpsert, columns...)
	const stateColumn = 3
	state := columns[stateColumn].([]string)[0]
	return []byte(state), t.Store.Pool().SendBatch(r.Context(), &tx).Close()
}

// load returns an order's row, with RecordedTime set to the current time. A missing order has an empty row.
func (t table) load(ctx context.Context, id event.StreamID) (row Row, err error) {
	row = Row{ID: id, Snapshot: orderType.EmptySnapshot(), Created: time.Now()}
	row.RecordedTime = row.Created
	var snapshot []byte
	err = t.Store.Pool().QueryRow(ctx, `SELECT version, snapshot, created_at FROM bare.states WHERE id = $1`,
		string(id)).Scan(&row.Version, &snapshot, &row.Created)
	if errors.Is(err, pgx.ErrNoRows) {
		return row, nil
	}
	if err != nil {
		return row, err
	}

	row.State, err = orderType.Codec.DecodeState(snapshot)
	return row, err
}
