package postgres

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Index implements rebuild.Store. It creates the indexes of an Indexed read model that are missing or invalid. Readers
// do not wait for it. See needsConcurrentBuild for writers.
func (v *Versions) Index(ctx context.Context, version int) error {
	model, ok := v.model.(readmodel.Indexed)
	if !ok || len(model.Indexes()) == 0 {
		return nil
	}

	// The lock makes other processes wait until the indexes exist. It is separate from the lock for migrations, because
	// creating indexes can take long, and must not block migrations.
	schema := v.store.Version(model.Name(), version)
	return pg.WithMigrationLock(ctx, v.store.cfg, "the indexes of "+schema, func(_ pgx.Tx, conn *pgx.Conn) error {
		if err := awaitIndexBuilds(ctx, conn, schema); err != nil {
			return fmt.Errorf("indexes of %s: %w", schema, err)
		}

		if !pg.Pooled(conn) { // A concurrent build waits for other transactions, and blocks nobody meanwhile.
			if _, err := conn.Exec(ctx, "SET lock_timeout = 0"); err != nil {
				return err
			}
		}

		definitions := model.Indexes()
		for _, name := range slices.Sorted(maps.Keys(definitions)) {
			if err := v.ensureIndex(ctx, conn, version, parseIndex(schema, name, definitions[name])); err != nil {
				return fmt.Errorf("index %s of %s, on %s: %w", name, schema, definitions[name], err)
			}
		}

		if err := v.dropSupersededIndexes(ctx, conn, schema); err != nil {
			return err
		}

		return analyzeNewExpressions(ctx, conn, schema)
	})
}

// dropSupersededIndexes drops the indexes that a built-in model has replaced without a new version. After a rollback,
// the earlier release creates them again.
func (v *Versions) dropSupersededIndexes(ctx context.Context, conn *pgx.Conn, schema string) error {
	model, ok := v.model.(interface{ SupersededIndexes() []string })
	if !ok {
		return nil
	}

	for _, name := range model.SupersededIndexes() {
		superseded := index{schema: schema, name: name}
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY IF EXISTS "+superseded.qualifiedName()); err != nil {
			return fmt.Errorf("drop the index %s of %s: %w", name, schema, err)
		}
	}

	return nil
}

// analyzeNewExpressions analyzes the large tables that have an index on an expression without statistics. Autovacuum
// would wait until a tenth of the rows have changed, and until then, PostgreSQL would guess the number of matches.
func analyzeNewExpressions(ctx context.Context, conn *pgx.Conn, schema string) error {
	var tables string
	err := conn.QueryRow(ctx, `SELECT coalesce(string_agg(DISTINCT indrelid::regclass::text, ', '), '')
		FROM pg_index JOIN pg_class c ON c.oid = indexrelid
		WHERE relnamespace = to_regnamespace(quote_ident($1)) AND indexprs IS NOT NULL AND indpred IS NULL
			AND pg_table_size(indrelid) > $2
			AND NOT EXISTS (SELECT FROM pg_stats WHERE schemaname = $1 AND tablename = relname)`,
		schema, smallTableBytes).Scan(&tables)
	if err == nil && tables != "" {
		_, err = conn.Exec(ctx, pg.LiftTimeouts+"; ANALYZE "+tables)
	}
	if err != nil {
		return fmt.Errorf("analyze the tables of %s: %w", schema, err)
	}

	return nil
}

// awaitIndexBuilds waits until the server builds no index in a schema. A process that is killed loses its lock, but the
// server continues its statement. The index is invalid until then, and dropping it would waste that work.
func awaitIndexBuilds(ctx context.Context, conn *pgx.Conn, schema string) error {
	const pollInterval = 250 * time.Millisecond
	return backoff.Poll(ctx, pollInterval, func() (bool, error) {
		var isBuilding bool
		err := conn.QueryRow(ctx, `SELECT EXISTS (
			SELECT FROM pg_stat_progress_create_index p JOIN pg_class c ON c.oid = p.relid
			WHERE p.datname = current_database() AND c.relnamespace = to_regnamespace($1))`,
			quote(schema)).Scan(&isBuilding)
		return !isBuilding, err
	})
}

// ensureIndex creates an index, unless it exists and is valid.
func (v *Versions) ensureIndex(ctx context.Context, conn *pgx.Conn, version int, wanted index) error {
	var exists, isValid bool
	err := conn.QueryRow(ctx, `SELECT count(*) > 0, coalesce(bool_and(indisvalid), false)
		FROM pg_index WHERE indexrelid = to_regclass($1)`, wanted.qualifiedName()).Scan(&exists, &isValid)
	if err != nil || isValid {
		return err
	}

	isConcurrent, err := v.needsConcurrentBuild(ctx, conn, version, wanted)
	if err != nil {
		return err
	}

	if exists { // a concurrent build was interrupted, and queries do not use its result
		if _, err := conn.Exec(ctx, "DROP INDEX CONCURRENTLY "+wanted.qualifiedName()); err != nil {
			return err
		}
	}

	if isConcurrent {
		v.store.log.Info("an index is being created; it waits for all older transactions in the database",
			"consumer", v.model.Name(), "version", version, "index", wanted.name)
		return wanted.createConcurrently(ctx, conn)
	}

	return wanted.create(ctx, conn)
}

// smallTableBytes is the size up to which indexing a table takes no longer than applying a batch.
const smallTableBytes = 256 << 10

// needsConcurrentBuild reports whether the table's writers must continue while an index is created. A concurrent build
// reads the table twice, and waits for all older transactions in the database. So it is not used for a version without
// readers, or for a small table. PostgreSQL does not support it for a partitioned table, whose own size is 0.
// Behind a pooler, it is not used if the database has a timeout, which can be lifted only inside a transaction there.
func (v *Versions) needsConcurrentBuild(ctx context.Context, conn *pgx.Conn, version int, wanted index) (bool, error) {
	var isNeeded bool
	err := conn.QueryRow(ctx, v.store.SQL(`SELECT EXISTS (SELECT FROM {meta}.consumers
		WHERE consumer = $1 AND active_version = $2 AND pg_table_size(to_regclass($3)) > $4)
		AND NOT `+pg.HasTimeout),
		v.model.Name(), version, wanted.qualifiedTable(), smallTableBytes).Scan(&isNeeded)
	return isNeeded, err
}

// index is an entry of readmodel.Indexed.Indexes, in the schema of a version.
type index struct {
	schema, name string
	// table and clauses are the two parts of the definition, in SQL: "orders" and " (customer, id)".
	table, clauses string
}

// leadingName matches the SQL identifier at the start of a text.
var leadingName = regexp.MustCompile(`^(?:"[^"]*"|[^\s("])+`)

func parseIndex(schema, name, definition string) index {
	definition = strings.TrimSpace(definition)
	table := leadingName.FindString(definition)
	return index{schema: schema, name: name, table: table, clauses: definition[len(table):]}
}

func (x index) qualifiedName() string { return pgx.Identifier{x.schema, x.name}.Sanitize() }

func (x index) qualifiedTable() string { return quote(x.schema) + "." + x.table }

// create creates the index while the table's writers wait.
func (x index) create(ctx context.Context, conn *pgx.Conn) error {
	return pgx.BeginTxFunc(ctx, conn, pgx.TxOptions{BeginQuery: "BEGIN; " + pg.LiftTimeouts},
		func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, setSearchPath, x.schema); err != nil {
				return err
			}

			_, err := tx.Exec(ctx, "CREATE INDEX "+quote(x.name)+" ON "+x.table+x.clauses)
			return err
		})
}

// createConcurrently creates the index while the table's writers continue. A failure can leave an invalid index.
func (x index) createConcurrently(ctx context.Context, conn *pgx.Conn) error {
	clauses, err := x.qualifiedClauses(ctx, conn)
	if err != nil {
		return err
	}

	_, err = conn.Exec(ctx, "CREATE INDEX CONCURRENTLY "+quote(x.name)+" ON "+x.qualifiedTable()+clauses)
	return err
}

// qualifiedClauses returns the clauses with the schema of each function, type and operator class. A concurrent build
// runs outside a transaction, where a pooler permits no search path. The server resolves the names: it indexes an empty
// copy of the table, in a transaction that is rolled back.
func (x index) qualifiedClauses(ctx context.Context, conn *pgx.Conn) (string, error) {
	tx, err := conn.Begin(ctx)
	if err != nil {
		return "", err
	}
	defer func() { _ = tx.Rollback(ctx) }() // if this fails, pgx closes the connection

	const copyIndex = "cqrsflow_empty_copy_index"
	for _, statement := range []string{
		"SET LOCAL search_path = " + quote(x.schema),
		"CREATE TABLE cqrsflow_empty_copy (LIKE " + x.table + ")",
		"CREATE INDEX " + copyIndex + " ON cqrsflow_empty_copy " + x.clauses,
		"SET LOCAL search_path = pg_catalog",
	} {
		if _, err := tx.Exec(ctx, statement); err != nil {
			return "", err
		}
	}

	var clauses string
	err = tx.QueryRow(ctx, `SELECT substring(pg_get_indexdef(to_regclass($1)) FROM ' USING .*')`,
		pgx.Identifier{x.schema, copyIndex}.Sanitize()).Scan(&clauses)
	return clauses, err
}
