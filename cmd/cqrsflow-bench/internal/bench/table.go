package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// table is the peer in the benchmark "shop": a table of events in PostgreSQL with an outbox to Kafka, behind the same
// command endpoints. A command is one transaction of two round trips with prepared statements. The first round trip
// locks and reads the order's row, which is also its snapshot. The second appends the events, copies them to the
// outbox, writes the row, and commits. The rows and their indexes match the shop's list.
type table struct {
	pool  *pgxpool.Pool
	list  *listing.List
	relay *relay
}

// createEventTables has two keys for the events. A new order has no row to lock, so the primary key rejects a
// concurrent first command. The unique key rejects a repeated command.
const createEventTables = `CREATE TABLE bare.events (
		position bigserial, stream text COLLATE "C", version bigint, type text NOT NULL, data bytea NOT NULL,
		command_id text COLLATE "C", recorded_at timestamptz NOT NULL,
		PRIMARY KEY (stream, version), UNIQUE (stream, command_id));
	CREATE TABLE bare.outbox (LIKE bare.events, PRIMARY KEY (position))`

const appendEvent = `WITH appended AS (
		INSERT INTO bare.events (stream, version, type, data, command_id, recorded_at)
		VALUES ($1, $2, $3, $4, $5, $6) RETURNING *)
	INSERT INTO bare.outbox SELECT * FROM appended`

func startTable(ctx context.Context, s *setup) (http.Handler, error) {
	if err := s.db.createStates(ctx, "bare"); err != nil {
		return nil, err
	}

	if _, err := s.db.Store.Pool().Exec(ctx, createEventTables); err != nil {
		return nil, fmt.Errorf("create the table of events: %w", err)
	}

	cfg, err := pgxpool.ParseConfig(s.db.URL)
	if err != nil {
		return nil, err
	}

	cfg.MaxConns = int32(s.cfg.TableConnections)
	cfg.MinConns = cfg.MaxConns
	// A commit waits for the standby, whatever the server's default is.
	cfg.ConnConfig.RuntimeParams["synchronous_commit"] = "on"
	// Each statement is planned only once. The tables are empty then, so the plans would otherwise not use the indexes.
	cfg.ConnConfig.RuntimeParams["plan_cache_mode"] = "force_generic_plan"
	cfg.ConnConfig.RuntimeParams["enable_seqscan"] = "off"
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	s.onClose(pool.Close)

	outbox, err := startRelay(ctx, s, cfg.ConnConfig.Copy())
	if err != nil {
		return nil, fmt.Errorf("start the outbox relay: %w", err)
	}

	s.target.catchUp = outbox.awaitEmpty
	peer := table{pool: pool, list: s.db.List, relay: outbox}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/orders/{id}/{command}", func(w http.ResponseWriter, r *http.Request) {
		state, err := peer.handle(r)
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
	sql := "CREATE SCHEMA " + schema
	sql += "; CREATE TABLE " + schema + ".states (LIKE cqrsflow_orders_v1.states INCLUDING ALL)"
	for _, index := range d.listModel().Indexes() {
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

	body, err := orderType.Codec.DecodeCommand(command.Type, codec.ContentTypeJSON, text)
	if err != nil {
		return nil, err
	}

	if violations := orderType.Codec.ValidateCommand(body); violations != nil {
		return nil, fmt.Errorf("%w: %v", event.ErrInvalid, violations)
	}

	conn, err := t.pool.Acquire(r.Context())
	if err != nil {
		return nil, err
	}
	defer conn.Release()

	envelope := wire.Command{
		ID:     r.Header.Get("Idempotency-Key"),
		Stream: event.StreamID(r.PathValue("id")),
		Time:   time.Now(),
	}
	state, err := t.execute(r.Context(), conn.Conn(), envelope, body)
	if err != nil {
		_, _ = conn.Exec(r.Context(), "ROLLBACK") // If this fails, the pool closes the connection.
		return nil, err
	}

	return state, nil
}

// execute runs the transaction of a command. After an error, the caller must roll it back.
func (t table) execute(ctx context.Context, conn *pgx.Conn, command wire.Command, body any) ([]byte, error) {
	row, err := beginAndLock(ctx, conn, command)
	if err != nil {
		return nil, err
	}

	events, err := orderType.Decide(command, body, row.State)
	if err != nil {
		return nil, err
	}

	var statements pgx.Batch
	commandID := &command.ID
	for _, e := range events {
		typ, _, data, err := orderType.Codec.EncodeEvent(nil, e)
		if err != nil {
			return nil, err
		}

		row.State = orderType.Funcs.Apply(row.State, e)
		row.Version++
		statements.Queue(appendEvent, string(row.ID), int64(row.Version), typ, data, commandID, row.RecordedTime)
		commandID = nil // only the first event stores the command ID, because the ID must be unique
	}

	columns, err := columnsOf(t.list, []Row{row})
	if err != nil {
		return nil, err
	}

	statements.Queue(bareUpsert, columns...)
	statements.Queue("COMMIT")
	if err := conn.SendBatch(ctx, &statements).Close(); err != nil {
		return nil, err
	}

	t.relay.notify(len(events))
	const stateColumn = 3
	return []byte(columns[stateColumn].([]string)[0]), nil
}

// beginAndLock begins a transaction, and locks and returns the row of the command's order. A missing order has an empty
// row.
func beginAndLock(ctx context.Context, conn *pgx.Conn, command wire.Command) (row Row, err error) {
	row = Row{ID: command.Stream, Snapshot: orderType.EmptySnapshot(), Created: command.Time}
	row.RecordedTime = command.Time

	const lock = `SELECT version, snapshot, created_at FROM bare.states WHERE id = $1 AND tenant = '' FOR UPDATE`
	var statements pgx.Batch
	statements.Queue("BEGIN")
	statements.Queue(lock, string(row.ID)).QueryRow(func(result pgx.Row) error {
		var snapshot []byte
		err := result.Scan(&row.Version, &snapshot, &row.Created)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil // Any error would make pgx discard the prepared statements.
		}
		if err != nil {
			return err
		}

		row.State, err = orderType.Codec.DecodeState(snapshot)
		return err
	})
	err = conn.SendBatch(ctx, &statements).Close()
	return row, err
}
