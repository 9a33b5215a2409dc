package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner/states"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// table is the rival: a table of events in PostgreSQL, behind the same endpoints for commands. A command takes two
// round trips. One reads the order's row, which is also its snapshot. The other appends the events and writes the row,
// in one durable transaction. The primary key refuses concurrent commands, and the unique key repeated ones. The rows
// and their indexes are those of the shop's list. It has no policies, and no other read models.
type table struct{ *Database }

func newTable(ctx context.Context, d *Database) (http.Handler, error) {
	sql := bareTable +
		`; CREATE TABLE bare.events (position bigserial, stream text, version bigint, type text NOT NULL, data bytea NOT NULL,
		command_id text, recorded_at timestamptz NOT NULL, PRIMARY KEY (stream, version), UNIQUE (stream, command_id))`
	for _, index := range (states.Model{List: d.List}).Indexes() {
		sql += "; CREATE INDEX ON bare." + index
	}

	if _, err := d.Store.Pool().Exec(ctx, sql); err != nil {
		return nil, fmt.Errorf("create the table of events: %w", err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/orders/{id}/{command}", func(w http.ResponseWriter, r *http.Request) {
		state, err := table{d}.handle(r)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}

		_, _ = w.Write(state) // the client reports it
	})
	return mux, nil
}

// handle carries out a command, and returns the state after it.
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

	if broken := orderType.Codec.ValidateCommand(body); broken != nil {
		return nil, fmt.Errorf("%w: %v", event.ErrInvalid, broken)
	}

	row, err := t.load(r.Context(), event.StreamID(r.PathValue("id")))
	if err != nil {
		return nil, err
	}

	events, err := orderType.Decide(event.Command{Stream: row.ID, Time: row.RecordedTime}, body, row.State)
	if err != nil {
		return nil, err
	}

	var q pgx.Batch // one transaction
	id := new(r.Header.Get("Idempotency-Key"))
	for _, e := range events {
		typ, _, data, err := orderType.Codec.EncodeEvent(nil, e)
		if err != nil {
			return nil, err
		}

		row.State = orderType.Funcs.Apply(row.State, e)
		row.Version = row.Version + 1
		q.Queue(`INSERT INTO bare.events (stream, version, type, data, command_id, recorded_at) VALUES ($1, $2, $3, $4, $5, $6)`,
			string(row.ID), int64(row.Version), typ, data, id, row.RecordedTime)
		id = nil
	}

	columns, err := columnsOf(t.List, []Row{row})
	if err != nil {
		return nil, err
	}

	q.Queue(bareUpsert, columns...)
	return []byte(columns[3].([]string)[0]), t.Store.Pool().SendBatch(r.Context(), &q).Close()
}

// load returns an order's row, with the current time as the recorded one.
func (t table) load(ctx context.Context, id event.StreamID) (row Row, err error) {
	row = Row{ID: id, Snapshot: orderType.EmptySnapshot(), Created: time.Now()}
	row.RecordedTime = row.Created
	var snapshot []byte
	err = t.Store.Pool().QueryRow(ctx, `SELECT version, snapshot, created_at FROM bare.states WHERE id = $1`,
		string(id)).Scan(&row.Version, &snapshot, &row.Created)
	if err == nil {
		row.State, err = orderType.Codec.DecodeState(snapshot)
	} else if errors.Is(err, pgx.ErrNoRows) {
		err = nil
	}

	return row, err
}
