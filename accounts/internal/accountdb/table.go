package accountdb

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// CodeEmailTaken rejects a user whose e-mail address belongs to another one (RegisterUser, ChangeEmail).
const CodeEmailTaken = "email_claimed"

// Table has the rows of one kind, and the decider that changes them.
type Table[S proto.Message] struct {
	store   *Store
	name    string
	decider *decider.Aggregate[S]
}

// Row is a row of a table.
type Row[S proto.Message] struct {
	ID string
	// Version counts the changes. It is 0 if there is no such row.
	Version int64
	// At is when the command was decided or the row was read, by the database's clock.
	At    time.Time
	State S
}

// errConcurrentInsert means that another transaction has inserted the row that this one found missing.
var errConcurrentInsert = errors.New("another transaction was faster")

// Do decides a command. It returns the state after it, or after a rejection the current one; the error is then an
// *event.Rejection. Other errors wrap event.ErrInvalid if the command breaks the schema's rules, event.ErrUnavailable
// if the server does not answer or the row stays locked for a second, or the context's. After these, the command may
// have been carried out.
func (t *Table[S]) Do(ctx context.Context, id string, command proto.Message) (row Row[S], err error) {
	if wrong := schemas.Validate(command); wrong != nil {
		return row, fmt.Errorf("%w: %s: %v", event.ErrInvalid, schemas.Name(command), wrong)
	}

	for err = errConcurrentInsert; errors.Is(err, errConcurrentInsert); {
		row, err = t.doOnce(ctx, id, command)
	}

	if _, rejected := errors.AsType[*event.Rejection](err); err != nil && !rejected {
		err = fmt.Errorf("%s: %w", schemas.Name(command), err)
	}

	return row, err
}

func (t *Table[S]) doOnce(ctx context.Context, id string, command proto.Message) (row Row[S], err error) {
	row = Row[S]{ID: id, State: t.decider.Fold()}
	conn, err := t.store.pool.Acquire(ctx)
	if err != nil {
		return row, classifyError(err)
	}
	defer func() {
		if c := conn.Conn(); !c.IsClosed() && c.PgConn().TxStatus() != 'I' {
			_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails, Release closes the connection
		}

		conn.Release()
	}()
	var read pgx.Batch
	read.Queue("BEGIN")
	read.Queue(transactionSettings)
	read.Queue(t.store.pool.SQL(
		"SELECT version, changed_at, state FROM {accounts}."+t.name+" WHERE id = $1 FOR NO KEY UPDATE"), id).
		Query(func(rows pgx.Rows) error {
			var state []byte
			_, err := pgx.ForEachRow(rows, []any{&row.Version, &row.At, &state}, func() error {
				return decodeState(state, row.State)
			})
			return err
		})
	// The clock has a statement of its own, because the one above reads it before it waits for the lock.
	read.Queue("SELECT clock_timestamp()").QueryRow(func(r pgx.Row) error {
		var now time.Time
		err := r.Scan(&now)
		row.At = t.store.decisionTime(now, row.At)
		return err
	})
	if err := conn.SendBatch(ctx, &read).Close(); err != nil {
		return row, classifyError(err)
	}

	events, err := t.decider.Decide(decider.Command{
		Stream:       event.StreamID(id),
		RecordedTime: row.At,
	}, row.State, command)
	if err != nil || len(events) == 0 {
		return row, err
	}

	next := row
	next.State = t.decider.Evolve(row.State, events...)
	next.Version = row.Version + 1
	var write pgx.Batch
	if err := t.queueWrite(ctx, &write, next, events); err != nil {
		return row, err
	}

	write.Queue("COMMIT")
	for _, q := range write.QueuedQueries {
		q.SQL = t.store.pool.SQL(q.SQL)
	}

	if err := conn.SendBatch(ctx, &write).Close(); err != nil {
		return row, classifyError(err)
	}

	return next, nil
}

// queueWrite adds the statements that store a changed row. A state that is empty again needs no row.
func (t *Table[S]) queueWrite(ctx context.Context, b *pgx.Batch, row Row[S], events []proto.Message) error {
	state, err := protojson.Marshal(row.State)
	switch {
	case err != nil:
		return fmt.Errorf("%w: the state of %s: %w", event.ErrInvalid, t.name, err)
	case proto.Size(row.State) == 0:
		b.Queue("DELETE FROM {accounts}."+t.name+" WHERE id = $1", row.ID)
	case row.Version == 1:
		b.Queue("INSERT INTO {accounts}."+t.name+" (id, version, changed_at, state) VALUES ($1, 1, $2, $3)",
			row.ID, row.At, state)
	default:
		b.Queue("UPDATE {accounts}."+t.name+" SET version = $2, changed_at = $3, state = $4 WHERE id = $1",
			row.ID, row.Version, row.At, state)
	}

	queueAuditAndOutbox(ctx, b, row.ID, row.Version, row.At, row.State, events)
	return nil
}

// Get returns the row with an ID. Its Version is 0 if there is none.
func (t *Table[S]) Get(ctx context.Context, id string) (Row[S], error) {
	return t.queryFirst(ctx, id, "WHERE id = $1", id)
}

func (t *Table[S]) queryFirst(ctx context.Context, id, where string, args ...any) (Row[S], error) {
	rows, err := t.queryRows(ctx, where, args...)
	if err != nil || len(rows) == 0 {
		return Row[S]{ID: id, State: t.decider.Fold()}, err
	}

	return rows[0], nil
}

func (t *Table[S]) queryRows(ctx context.Context, where string, args ...any) ([]Row[S], error) {
	// CollectRows returns its error
	found, _ := t.store.pool.Query(ctx,
		"SELECT id, version, state, clock_timestamp() FROM {accounts}."+t.name+" "+where, args...)
	rows, err := pgx.CollectRows(found, func(r pgx.CollectableRow) (Row[S], error) {
		row := Row[S]{State: t.decider.Fold()}
		var state []byte
		if err := r.Scan(&row.ID, &row.Version, &state, &row.At); err != nil {
			return row, err
		}

		row.At = t.store.decisionTime(row.At, time.Time{})
		return row, decodeState(state, row.State)
	})
	return rows, classifyError(err)
}

// decodeState reads a state. Fields that a later version of the program has added are ignored.
func decodeState(state []byte, into proto.Message) error {
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(state, into); err != nil {
		return fmt.Errorf("%w: the row of an account: %w", event.ErrUndecodable, err)
	}

	return nil
}

// classifyError returns the category of an error. Constraints decide what needs more than one row: who has an address,
// and whether the user of a session still exists.
func classifyError(err error) error {
	var refused *pgconn.PgError
	switch {
	case err == nil, errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), errors.Is(err,
		event.ErrUndecodable):
		return err
	case !errors.As(err, &refused):
	case refused.ConstraintName == "users_email_key":
		return event.Reject(CodeEmailTaken, "the address belongs to another user")
	case refused.Code == "23505":
		return errConcurrentInsert
	case refused.Code == "23503", refused.Code == "23502": // a session without its user, or a user without an address
		return event.Reject(user.CodeNotFound, "the user does not exist")
	case strings.HasPrefix(refused.Code, "42"):
		return fmt.Errorf("%w: the tables of accounts: %w", event.ErrConfig, err)
	}

	return fmt.Errorf("%w: the tables of accounts: %w", event.ErrUnavailable, err)
}
