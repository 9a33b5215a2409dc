package tables

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// changes contains the rows that some batches have read or changed. It implements readmodel.Fold.
type changes struct {
	model *folded
	rows  map[rowKey]knownRow
	bytes int
	// token was read before the first row. It is nil until then.
	token *int64
}

// knownRow is a row in memory.
type knownRow struct {
	// message is nil if the row does not exist.
	message []byte
	// isStored is true if the table has the key, and isChanged if it does not have this message.
	isStored, isChanged bool
}

// knownRowBytes estimates the memory of a knownRow, without its key and its message.
const knownRowBytes = 100

func (m *folded) newChanges() *changes { return &changes{model: m, rows: map[rowKey]knownRow{}} }

func (c *changes) Bytes() int { return c.bytes }

func (c *changes) Add(ctx context.Context, batch *readmodel.Batch, current readmodel.Tables, maxBytes int) error {
	isCareful := false
	for {
		pass := c.runPass(batch.Events, isCareful)
		hasMissedRows, err := c.load(ctx, current, pass.unknown, maxBytes)
		switch {
		case err != nil:
			return fmt.Errorf("load %s: %w", c.model.Name(), err)
		case hasMissedRows:
			continue
		case pass.rejection != nil:
			return pass.rejection
		}

		// Only a slower pass, which checks the rows after each event, can tell which event has made a row invalid.
		err = c.accept(pass)
		if err == nil || isCareful {
			return err
		}

		isCareful = true
	}
}

func (c *changes) runPass(events []event.Recorded, isCareful bool) *Pass {
	pass := newPass(c, isCareful)
	for i := range events {
		pass.apply(&events[i])
		if pass.rejection != nil && len(pass.unknown) == 0 {
			break
		}
	}

	return pass
}

// load reads the rows with some keys, and reports whether any of them exists.
func (c *changes) load(
	ctx context.Context, current readmodel.Tables, keys []rowKey, maxBytes int,
) (hasFound bool, err error) {
	if len(keys) == 0 {
		return false, nil
	}

	statements := current.NewBatch()
	if c.token == nil {
		statements.Queue(`SELECT token FROM ` + current.Name("revision") + ` WHERE one`).
			QueryRow(func(row pgx.Row) error { return row.Scan(&c.token) })
	}

	messages := make([][]byte, len(keys))
	sql := `SELECT given."key number", found.*` + c.model.findSQL(current.Name("rows"), listing.MessageColumn)
	statements.Queue(sql, c.model.keyArguments(keys)...).Query(func(rows pgx.Rows) error {
		var number int
		var message []byte
		_, err := pgx.ForEachRow(rows, []any{&number, &message}, func() error {
			messages[number-1] = append([]byte{}, message...) // An empty message is not a missing one.
			if maxBytes -= len(message); maxBytes < 0 {
				return readmodel.ErrFoldIsFull
			}

			return nil
		})
		return err
	})
	if err := current.DB.SendBatch(ctx, statements).Close(); err != nil {
		return false, err
	}

	for i, key := range keys {
		c.rows[key] = knownRow{message: messages[i], isStored: messages[i] != nil}
		c.bytes += knownRowBytes + len(key) + len(messages[i])
		hasFound = hasFound || messages[i] != nil
	}

	return hasFound, nil
}

// accept takes over either all rows of a pass, or none if one is invalid.
func (c *changes) accept(pass *Pass) error {
	messages := make([][]byte, len(pass.rows))
	for i, row := range pass.rows {
		var err error
		if messages[i], err = pass.encode(row); err != nil {
			return err
		}
	}

	for i, row := range pass.rows {
		known := c.rows[row.key]
		if (messages[i] == nil) != (known.message == nil) || !bytes.Equal(messages[i], known.message) {
			c.bytes += len(messages[i]) - len(known.message)
			c.rows[row.key] = knownRow{message: messages[i], isStored: known.isStored, isChanged: true}
		}
	}

	return nil
}

// maxWrittenRows limits the rows of one statement, whose arguments are in memory together.
const maxWrittenRows = 5000

func (c *changes) Write(ctx context.Context, tx pgx.Tx) error {
	statements := &pgx.Batch{}
	c.queueNewToken(statements)
	for keys := range slices.Chunk(c.changedKeys(), maxWrittenRows) {
		if err := c.queueRows(statements, keys); err != nil {
			return err
		}

		if err := tx.SendBatch(ctx, statements).Close(); err != nil {
			return fmt.Errorf("store %s: %w", c.model.Name(), err)
		}

		statements = &pgx.Batch{}
	}

	return tx.SendBatch(ctx, statements).Close() // If nothing has changed, the rows that were read still count.
}

// changedKeys returns the keys in order, so that the rows of a statement are on few pages of the index.
func (c *changes) changedKeys() (keys []rowKey) {
	for key, row := range c.rows {
		if row.isChanged {
			keys = append(keys, key)
		}
	}

	slices.Sort(keys)
	return keys
}

// queueNewToken queues the statement that fails, through the constraint NOT NULL, if another process has written rows.
func (c *changes) queueNewToken(statements *pgx.Batch) {
	if c.token != nil {
		statements.Queue(`UPDATE revision SET token = CASE token WHEN $1 THEN $2::bigint END WHERE one`,
			*c.token, rand.Int64())
	}
}

// queueRows queues the statements that write and delete the rows with some keys.
func (c *changes) queueRows(statements *pgx.Batch, keys []rowKey) error {
	m := c.model
	var written newRows
	var deleted []rowKey
	for _, key := range keys {
		switch row := c.rows[key]; {
		case row.message != nil:
			if err := m.add(&written, key.tenant(), row.message); err != nil {
				return err
			}
		case row.isStored:
			deleted = append(deleted, key)
		}
	}

	if len(deleted) > 0 {
		places := `SELECT found.*` + m.findSQL("rows", "ctid AS place")
		statements.Queue(`DELETE FROM rows WHERE ctid = ANY (ARRAY(`+places+`))`, m.keyArguments(deleted)...)
	}

	if len(written.messages) > 0 {
		values := slices.DeleteFunc(slices.Clone(m.columns), func(c column) bool { return slices.Contains(m.key, c) })
		values = append(values, column{name: listing.MessageColumn})
		updates := join(values, func(_ int, c column) string { return c.name + " = excluded." + c.name })
		statements.Queue(m.insertSQL()+"DO UPDATE SET "+updates, written.arguments()...)
	}

	return nil
}
