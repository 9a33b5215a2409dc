package versioncheck

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// scratch runs a custom projection on tables of its own. It creates them in a transaction that is never committed, so
// no other session sees them, and a crash leaves nothing behind.
type scratch struct {
	db         pg.DB
	projection readmodel.Projection
}

// compute implements subject.compute.
func (s scratch) compute(ctx context.Context, streams []*stream) (output, error) {
	// A connection of the pool would keep the prepared statements, which refer to the types of the dropped schema.
	conn, err := pg.Connect(ctx, s.db.Config())
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()

	tx, err := conn.Begin(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback(ctx) }()

	if err := s.createTables(ctx, tx); err != nil {
		return nil, err
	}

	if err := s.apply(ctx, tx, streams); err != nil {
		return nil, err
	}

	if err := checkSelfContained(ctx, tx); err != nil {
		return nil, err
	}

	out, err := readTables(ctx, tx)
	if err != nil {
		return nil, err
	}

	return out, s.addRemainders(ctx, tx, streams, out)
}

var (
	downSection = regexp.MustCompile(`(?ims)^\s*--\s*\+goose\s+down\b.*`)
	// concurrently is not allowed in a transaction, and makes no difference for an empty table.
	concurrently = regexp.MustCompile(`(?i)\b(index)\s+concurrently\b`)
)

// upSection returns the statements of a migration file.
func upSection(files fs.FS, name string) (string, error) {
	text, err := fs.ReadFile(files, name)
	return downSection.ReplaceAllString(string(text), ""), err
}

func (s scratch) createTables(ctx context.Context, tx pgx.Tx) error {
	unique := strings.ToLower(rand.Text())
	schema := pgx.Identifier{"sample_" + unique}.Sanitize()
	_, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '1s'; SET LOCAL idle_in_transaction_session_timeout = '20s';
		CREATE SCHEMA `+schema+`; SET LOCAL search_path = `+schema)
	if err != nil {
		return err
	}

	files := s.projection.Model.Migrations()
	for _, name := range readmodel.MigrationNames(s.projection.Model) {
		if name == tenancy.CheckName { // It creates nothing, and needs the table of goose.
			continue
		}

		statements, err := upSection(files, name)
		if err != nil {
			return err
		}

		// Within EXECUTE, a COMMIT in the file fails instead of ending the transaction.
		block := fmt.Sprintf("DO $do%[1]s$ BEGIN EXECUTE $sql%[1]s$%s\n$sql%[1]s$; END $do%[1]s$",
			unique, concurrently.ReplaceAllString(statements, "$1"))
		if _, err := tx.Exec(ctx, block); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}

	return nil
}

// apply applies the events in the order of their recorded times. Each batch has the events of one stream, so that an
// error can be attributed to it.
func (s scratch) apply(ctx context.Context, tx pgx.Tx, streams []*stream) error {
	var events []event.Recorded
	for _, source := range streams {
		own, err := usercode.CatchResult(func() ([]event.Recorded, error) { return source.eventsFor(s.projection) })
		if err != nil {
			return &streamError{source.address, err}
		}

		events = append(events, own...)
	}

	sortByTime(events)
	for len(events) > 0 {
		address := events[0].Address()
		count := slices.IndexFunc(events, func(e event.Recorded) bool { return e.Address() != address })
		if count < 0 {
			count = len(events)
		}

		batch := &readmodel.Batch{Events: events[:count]}
		if err := usercode.Catch(func() error { return s.projection.Model.Apply(ctx, tx, batch) }); err != nil {
			if ctx.Err() != nil || tx.Conn().IsClosed() {
				return errors.Join(ctx.Err(), err)
			}

			return &streamError{address, err}
		}

		events = events[count:]
	}

	return nil
}

// sortByTime sorts events by their recorded times, and the events of a partition by their offsets.
func sortByTime(events []event.Recorded) {
	byPlace := func(a, b event.Recorded) int {
		return cmp.Or(cmp.Compare(a.Address().Log(), b.Address().Log()), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(a.Offset, b.Offset))
	}
	slices.SortFunc(events, func(a, b event.Recorded) int {
		return cmp.Or(a.RecordedTime.Compare(b.RecordedTime), byPlace(a, b))
	})
}

// checkSelfContained fails if the transaction has used a table outside of its schema, whose rows can change.
func checkSelfContained(ctx context.Context, tx pgx.Tx) error {
	var outside *string
	err := tx.QueryRow(ctx, `SELECT min(c.oid::regclass::text) FROM pg_locks l JOIN pg_class c ON c.oid = l.relation
		JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE l.pid = pg_backend_pid() AND c.relkind NOT IN ('i', 'I') AND n.nspname <> current_schema()
			AND NOT starts_with(n.nspname, 'pg_') AND n.nspname <> 'information_schema'`).Scan(&outside)
	if err != nil || outside == nil {
		return err
	}

	return fmt.Errorf("its rows also depend on %s", *outside)
}

// table describes a table of a projection.
type table struct {
	Name    string
	Key     []string
	Columns []struct {
		Name string `json:"name"`
		// Default is an SQL expression, or empty. IsAutomatic is true if PostgreSQL computes the values.
		Default     string `json:"default"`
		IsAutomatic bool   `json:"automatic"`
	}
}

// tablesSQL lists the tables of the current schema.
const tablesSQL = `SELECT t.relname,
		ARRAY(SELECT a.attname::text FROM pg_index i
			JOIN pg_attribute a ON a.attrelid = t.oid AND a.attnum = ANY(i.indkey)
			WHERE i.indrelid = t.oid AND i.indisprimary ORDER BY 1),
		(SELECT jsonb_agg(jsonb_build_object('name', a.attname,
				'default', '(' || d.expression || ')::' || format_type(a.atttypid, a.atttypmod),
				'automatic', a.attidentity <> '' OR a.attgenerated <> '' OR d.expression ~ '\w\(|CURRENT_|LOCALTIME'))
			FROM pg_attribute a LEFT JOIN LATERAL (SELECT pg_get_expr(adbin, adrelid) AS expression FROM pg_attrdef
				WHERE adrelid = t.oid AND adnum = a.attnum) d ON true
			WHERE a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped)
	FROM pg_class t
	WHERE t.relnamespace = to_regnamespace(quote_ident(current_schema())) AND t.relkind IN ('r', 'p')
		AND NOT t.relispartition`

// readTables returns the contents of all tables.
func readTables(ctx context.Context, tx pgx.Tx) (output, error) {
	if _, err := tx.Exec(ctx, `SET LOCAL TimeZone = 'UTC'`); err != nil {
		return nil, err
	}

	rows, _ := tx.Query(ctx, tablesSQL)
	tables, err := pgx.CollectRows(rows, pgx.RowToStructByPos[table])
	if err != nil {
		return nil, err
	}

	out := output{}
	for _, t := range tables {
		if err := t.read(ctx, tx, out); err != nil {
			return nil, err
		}
	}

	return out, nil
}

// read adds a field for the table, and one for each column.
func (t table) read(ctx context.Context, tx pgx.Tx, out output) error {
	defaults := []string{"NULL AS _"}
	for _, column := range t.Columns {
		if column.Default != "" && !column.IsAutomatic {
			defaults = append(defaults, column.Default+" AS "+pgx.Identifier{column.Name}.Sanitize())
		}
	}

	// The first row has the defaults.
	rows, _ := tx.Query(ctx, `SELECT doc FROM (
		SELECT 0 AS part, to_jsonb(d.*) AS doc FROM (SELECT `+strings.Join(defaults, ", ")+`) d
		UNION ALL SELECT 1, to_jsonb(t.*) FROM `+pgx.Identifier{t.Name}.Sanitize()+` t) docs ORDER BY part`)
	docs, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (document, error) {
		text, err := pgx.RowTo[[]byte](row)
		if err != nil {
			return nil, err
		}

		return parseDocument(text)
	})
	if err != nil {
		return err
	}

	keyName := strings.Join(t.Key, ",")
	rowSet := out.field("the rows of the table " + t.Name)
	rowSet.keyName = keyName
	for _, column := range t.Columns {
		f := out.field("the column " + t.Name + "." + column.Name)
		f.keyName = keyName
		f.byDefault = docs[0][column.Name]
		f.isAutomatic = column.IsAutomatic
		for _, doc := range docs[1:] {
			f.add(t.keyOf(doc), doc[column.Name])
		}
	}

	for _, doc := range docs[1:] {
		rowSet.add(t.keyOf(doc), "true")
	}

	return nil
}

func (t table) keyOf(row document) string {
	values := make([]string, len(t.Key))
	for i, column := range t.Key {
		values[i] = row[column]
	}

	return strings.Join(values, " ")
}
