package tables

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"strings"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// folded is the read model of a table whose rows are changed by handlers.
type folded struct {
	layout
	row      protoreflect.MessageType
	handlers map[protoreflect.FullName][]Handler
}

var (
	_ readmodel.Generated = (*folded)(nil)
	_ readmodel.Indexed   = (*folded)(nil)
	_ readmodel.Related   = (*folded)(nil)
	_ readmodel.Queued    = (*folded)(nil)
	_ readmodel.Folding   = (*folded)(nil)
	_ readmodel.Retained  = (*folded)(nil)
)

// Migrations implements readmodel.ReadModel. The free space in each page lets an update skip the indexes.
func (m *folded) Migrations() fs.FS {
	return m.migrations(`ALTER TABLE rows SET (fillfactor = 70);
		CREATE TABLE revision (one boolean PRIMARY KEY DEFAULT true, token bigint NOT NULL);
		INSERT INTO revision (token) VALUES (0);`)
}

// RetainedTables implements readmodel.Retained, so that comparisons skip the token.
func (*folded) RetainedTables() []string { return []string{"revision"} }

// Inherit implements readmodel.Retained. Each version has a token of its own.
func (*folded) Inherit(context.Context, pgx.Tx, string) error { return nil }

// NewFold implements readmodel.Folding.
func (m *folded) NewFold() readmodel.Fold { return m.newChanges() }

// Apply implements readmodel.ReadModel.
func (m *folded) Apply(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	// With the lock, another writer makes this one wait instead of fail.
	if _, err := tx.Exec(ctx, `SELECT FROM revision FOR UPDATE`); err != nil {
		return err
	}

	changed := m.newChanges()
	if err := changed.Add(ctx, batch, readmodel.Tables{DB: tx}, math.MaxInt); err != nil {
		return err
	}

	return changed.Write(ctx, tx)
}

// Queue implements readmodel.Queued.
func (m *folded) Queue(ctx context.Context, q *pgx.Batch, batch *readmodel.Batch, current readmodel.Tables) error {
	changed := m.newChanges()
	if err := changed.Add(ctx, batch, current, math.MaxInt); err != nil {
		return err
	}

	changed.queueNewToken(q)
	return changed.queueRows(q, changed.changedKeys())
}

// rowKey contains the texts of the key's columns, including the tenant, joined by keySeparator.
type rowKey string

const (
	// keySeparator is in no text, because PostgreSQL cannot store it.
	keySeparator = "\x00"
	// maxKeyBytes keeps the entries of the indexes within PostgreSQL's limit.
	maxKeyBytes = 1000
)

// keyOf returns the key of an encoded row.
func (m *folded) keyOf(tenant string, message []byte) (rowKey, error) {
	json, err := m.render(message)
	if err != nil {
		return "", err
	}

	parts := make([]string, 0, len(m.key))
	if m.table.Tenanted {
		parts = append(parts, tenant)
	}

	for _, field := range m.table.Key {
		text, isSet := field.ValueIn(json)
		if !isSet {
			return "", fmt.Errorf("the field %s of the key is not set", field.Name)
		}

		parts = append(parts, text)
	}

	key := strings.Join(parts, keySeparator)
	if len(key) > maxKeyBytes {
		return "", fmt.Errorf("the key has %d bytes; at most %d are allowed", len(key), maxKeyBytes)
	}

	return rowKey(key), nil
}

// tenant returns the tenant of a key, if the table has tenants.
func (k rowKey) tenant() string {
	tenant, _, _ := strings.Cut(string(k), keySeparator)
	return tenant
}

// keyArguments returns the arguments of findSQL.
func (m *folded) keyArguments(keys []rowKey) []any {
	columns := make([][]string, len(m.key))
	for _, key := range keys {
		i := 0
		for part := range strings.SplitSeq(string(key), keySeparator) {
			columns[i] = append(columns[i], part)
			i++
		}
	}

	arguments := make([]any, len(columns))
	for i, values := range columns {
		arguments[i] = values
	}

	return arguments
}

// findSQL returns a FROM clause with a column of the rows that have some keys, as "found". "given"."key number" counts
// the keys from 1. The LIMIT makes PostgreSQL look up each key, even if it takes the table for small.
func (m *folded) findSQL(table, selected string) string {
	return fmt.Sprintf(` FROM unnest(%[1]s) WITH ORDINALITY AS given (%[2]s, "key number"),
		LATERAL (SELECT %[3]s FROM %[4]s WHERE (%[2]s) = (%[5]s) LIMIT 1) AS found`,
		arrays(m.key), names(m.key), selected, table, casts(m.key))
}
