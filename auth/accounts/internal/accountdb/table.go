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

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// CodeEmailTaken is the rejection code for an e-mail address that belongs to another user (RegisterUser, ChangeEmail).
const CodeEmailTaken = "email_claimed"

// PostgreSQL error codes (SQLSTATE).
const (
	notNullViolation    = "23502"
	foreignKeyViolation = "23503"
	uniqueViolation     = "23505"
	undefinedTable      = "42P01"
	// syntaxOrAccessClass is the prefix of errors such as a missing table or a missing privilege.
	syntaxOrAccessClass = "42"
)

// txStatusIdle is the status of a connection that is not in a transaction.
const txStatusIdle = 'I'

// Table holds the rows of one kind, and the decider that changes them.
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

// errConcurrentInsert means that the row was missing when this transaction read it, and that another transaction has
// inserted it since.
var errConcurrentInsert = errors.New("another transaction inserted the row first")

// Do decides a command and returns the resulting row. After a rejection, it returns the current row and an
// *event.Rejection.
//
// Other errors wrap event.ErrInvalid if the command violates the schema's rules, event.ErrUnavailable if the server
// does not respond or the row stays locked for a second, or the context's error. After these errors, the command may
// still have been applied.
func (t *Table[S]) Do(ctx context.Context, id string, command proto.Message) (Row[S], error) {
	if err := codec.Validate(command); err != nil {
		return Row[S]{}, fmt.Errorf("%w: %s: %v", event.ErrInvalid, codec.Name(command), err)
	}

	row, err := t.doOnce(ctx, id, command)
	for errors.Is(err, errConcurrentInsert) {
		row, err = t.doOnce(ctx, id, command)
	}

	if _, rejected := errors.AsType[*event.Rejection](err); err != nil && !rejected {
		return row, fmt.Errorf("%s: %w", codec.Name(command), err)
	}

	return row, err
}

// doOnce runs the command in one transaction. It locks and reads the row, decides the command, and writes the new
// state. It returns errConcurrentInsert if the caller must try again.
func (t *Table[S]) doOnce(ctx context.Context, id string, command proto.Message) (row Row[S], err error) {
	row = Row[S]{ID: id, State: t.decider.Fold()}
	conn, err := t.store.pool.Acquire(ctx)
	if err != nil {
		return row, classifyError(err)
	}
	defer func() {
		if c := conn.Conn(); !c.IsClosed() && c.PgConn().TxStatus() != txStatusIdle {
			_, _ = conn.Exec(ctx, "ROLLBACK") // if this fails, Release closes the connection
		}

		conn.Release()
	}()
	var read pgx.Batch
	read.Queue("BEGIN")
	read.Queue(transactionSettings)
	lockRow := "SELECT version, changed_at, state FROM {accounts}." + t.name + " WHERE id = $1 FOR NO KEY UPDATE"
	read.Queue(t.store.pool.SQL(lockRow), id).Query(func(rows pgx.Rows) error {
		var state []byte
		_, err := pgx.ForEachRow(rows, []any{&row.Version, &row.At, &state}, func() error {
			return decodeState(state, row.State)
		})
		return err
	})
	// Read the clock in a separate statement, because the statement above would read it before waiting for the lock.
	read.Queue("SELECT clock_timestamp()").QueryRow(func(r pgx.Row) error {
		var now time.Time
		err := r.Scan(&now)
		row.At = t.store.decisionTime(now, row.At)
		return err
	})
	if err := conn.SendBatch(ctx, &read).Close(); err != nil {
		return row, classifyError(err)
	}

	envelope := decider.CommandInfo{Stream: event.StreamID(id), RecordedTime: row.At}
	events, err := t.decider.Decide(envelope, row.State, command)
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

	if before, isUser := proto.Message(row.State).(*userv1.UserState); isUser {
		queueNotices(&write, id, row.At, before, command, events)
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

// queueWrite queues the statements that store a changed row. If the state has become empty, the row is deleted.
func (t *Table[S]) queueWrite(ctx context.Context, batch *pgx.Batch, row Row[S], events []proto.Message) error {
	state, err := protojson.Marshal(row.State)
	switch {
	case err != nil:
		return fmt.Errorf("%w: the state of %s: %w", event.ErrInvalid, t.name, err)
	case proto.Size(row.State) == 0:
		batch.Queue("DELETE FROM {accounts}."+t.name+" WHERE id = $1", row.ID)
	case row.Version == 1:
		batch.Queue("INSERT INTO {accounts}."+t.name+" (id, version, changed_at, state) VALUES ($1, 1, $2, $3)",
			row.ID, row.At, state)
	default:
		batch.Queue("UPDATE {accounts}."+t.name+" SET version = $2, changed_at = $3, state = $4 WHERE id = $1",
			row.ID, row.Version, row.At, state)
	}

	queueAuditAndOutbox(ctx, batch, row.ID, row.Version, row.At, row.State, events)
	return nil
}

// Get returns the row with an ID. The result's Version is 0 if there is no such row.
func (t *Table[S]) Get(ctx context.Context, id string) (Row[S], error) {
	return t.queryFirst(ctx, id, "WHERE id = $1", id)
}

// queryFirst returns the first row that matches the WHERE clause. If no row matches, it returns an empty row with the
// given ID.
func (t *Table[S]) queryFirst(ctx context.Context, id, where string, args ...any) (Row[S], error) {
	rows, err := t.queryRows(ctx, where, args...)
	if err != nil || len(rows) == 0 {
		return Row[S]{ID: id, State: t.decider.Fold()}, err
	}

	return rows[0], nil
}

// queryRows returns the rows that match the WHERE clause.
func (t *Table[S]) queryRows(ctx context.Context, where string, args ...any) ([]Row[S], error) {
	// CollectRows returns the error of Query.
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

// decodeState decodes a stored state. It ignores fields that a later version of the application has added.
func decodeState(state []byte, into proto.Message) error {
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(state, into); err != nil {
		return fmt.Errorf("%w: the row of an account: %w", event.ErrUndecodable, err)
	}

	return nil
}

// classifyError converts a database error to a rejection or wraps it in an error category. Constraints enforce the
// rules that span several rows: an address belongs to one user, and the user of a session must exist.
func classifyError(err error) error {
	if err == nil {
		return nil
	}

	isContextError := errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
	if isContextError || errors.Is(err, event.ErrUndecodable) {
		return err
	}

	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		switch {
		case pgErr.ConstraintName == "users_email_key":
			return event.Reject(CodeEmailTaken, "the address belongs to another user")
		case pgErr.Code == uniqueViolation:
			return errConcurrentInsert
		case pgErr.Code == foreignKeyViolation, pgErr.Code == notNullViolation:
			// The row is a session without a user, or a user without an address.
			return event.Reject(user.CodeNotFound, "the user does not exist")
		case strings.HasPrefix(pgErr.Code, syntaxOrAccessClass):
			return fmt.Errorf("%w: the tables of accounts: %w", event.ErrConfig, err)
		}
	}

	return fmt.Errorf("%w: the tables of accounts: %w", event.ErrUnavailable, err)
}
