// Package readmodel defines the interfaces between the engine and the read models in PostgreSQL. Built-in projections
// implement them directly. Package custom implements them for the custom projections of package projection.
package readmodel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// ReadModel defines the tables of a read model, and how events change them. Each version of a read model (see package
// rebuild) has its own PostgreSQL schema. That schema is the search path when the model's methods run. A version is
// filled by one process at a time, in the order of the events' recorded times, unless the model is Parallel. A
// ReadModel must still be safe for concurrent use, because two versions can be filled at the same time.
type ReadModel interface {
	// Name returns the projection's name, such as "orders".
	Name() string
	// SchemaVersion returns the version number of the tables and of the logic that fills them, starting at 1. Raising
	// it causes a rebuild. Readers see the old version until the new version is complete.
	SchemaVersion() int
	// Migrations returns numbered SQL files in goose's format, which create the tables.
	Migrations() fs.FS
	// Views returns the SQL views to create in the schema <prefix>_views. Each key is the name of a view. Its value is
	// the table or view of the active version that the view shows.
	Views() map[string]string
	// Apply applies a batch to the tables, and uses their names without a schema. The batch may contain events of
	// several partitions and aggregate types, so only Events, Outcomes and Gaps are meaningful. Apply must use tx, and
	// neither commit it nor roll it back. Events up to the stored version have been applied before, and must change
	// nothing.
	//
	// If an event can never be applied, Apply should call Reject and return the result. It may return the
	// server's errors as they are. If such an error is caused by an event's data, or Apply panics, the caller finds the
	// event by calling Apply again with parts of the batch, possibly several times in one transaction. The caller then
	// dead-letters the event.
	//
	// After any other error, the batch is retried until it succeeds, and later events wait. The error is logged, and
	// after 30 s the process reports that it is not ready.
	Apply(ctx context.Context, tx pgx.Tx, b *Batch) error
}

// Parallel is a ReadModel whose partitions may be applied by several processes, concurrently and in any order. This
// requires that each row is changed by only one stream or partition, and that the change depends on no other rows.
type Parallel interface {
	ReadModel
	// Parallel reports whether the model meets that requirement.
	Parallel() bool
}

// IsParallel reports whether the partitions of a model may be applied concurrently.
func IsParallel(model ReadModel) bool {
	parallel, ok := model.(Parallel)
	return ok && parallel.Parallel()
}

// Queued is a ReadModel that can list the statements for a batch in advance. Its small batches can then share a
// transaction with the batches of other read models. If the shared transaction fails, Apply receives the batch.
type Queued interface {
	ReadModel
	// Queue adds the statements that Apply would execute for the batch. They name tables without a schema.
	Queue(ctx context.Context, statements *pgx.Batch, batch *Batch, current Tables) error
}

// Tables gives access to the tables of a version, outside any transaction. Other batches may be applied at the same
// time, so rely on a row only if the streams of the current batch alone can change it.
type Tables struct {
	// DB runs the queries.
	DB interface {
		SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	}
	// Schema is the PostgreSQL schema of the version. Queries must put it before the names of the tables.
	Schema string
}

// Name returns the name of a table for a query.
func (t Tables) Name(table string) string {
	if t.Schema == "" { // DB is a transaction of the sink, which has set the search path.
		return table
	}

	return pgx.Identifier{t.Schema, table}.Sanitize()
}

// NewBatch returns a batch for queries that find rows by their keys.
func (t Tables) NewBatch() *pgx.Batch {
	var statements pgx.Batch
	if t.Schema != "" {
		// PostgreSQL would keep using a plan that it created while the table was nearly empty.
		statements.Queue(`SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`)
	}

	return &statements
}

// Folding is a ReadModel that computes its rows in Go. While a version is filled, it keeps them in memory across
// batches, and so writes a row once for many of its events.
type Folding interface {
	ReadModel
	// NewFold returns an empty Fold.
	NewFold() Fold
}

// Fold contains the changes of some batches that are not stored yet. It is not safe for concurrent use.
type Fold interface {
	// Add applies a batch to the rows in memory, and reads the missing rows. It fails rather than reading more than
	// about maxBytes. After an error, the Fold has the same changes as before.
	Add(ctx context.Context, batch *Batch, current Tables, maxBytes int) error
	// Bytes estimates the memory of the rows.
	Bytes() int
	// Write stores the changes. It can be repeated in another transaction.
	Write(ctx context.Context, tx pgx.Tx) error
}

// ErrFoldIsFull is the error of Fold.Add for a batch whose rows exceed the limit.
var ErrFoldIsFull = errors.New("the rows of the batch do not fit into memory")

// Indexed is a ReadModel with indexes in addition to its primary keys. They are created when a version has caught up
// with the log, because filling a table is several times faster without them. Adding an index requires no new version.
// An index that is no longer needed remains until its version is dropped.
type Indexed interface {
	ReadModel
	// Indexes maps the names of indexes to their definitions, such as "orders (customer, id)". An index is identified
	// by its name, so a changed definition needs a new name.
	Indexes() map[string]string
}

// Typed is a ReadModel whose views have computed columns in addition to the columns of the tables. The computed columns
// can change without a new version.
type Typed interface {
	ReadModel
	// Columns returns the computed columns as in a SELECT, such as "(state->>'dueAt')::timestamptz AS due_at".
	Columns() []string
}

// Related is a ReadModel whose views can be filtered for callers who may see only some rows.
type Related interface {
	ReadModel
	// Relations returns the conditions of the relations. They can change without a new version.
	Relations() sqlviews.Relations
}

// RelationsOf returns the relations of a model, which has none unless it is Related.
func RelationsOf(model ReadModel) sqlviews.Relations {
	if related, ok := model.(Related); ok {
		return related.Relations()
	}

	return nil
}

// Declared is a ReadModel whose data also depends on a declaration in the application, such as the fields to search.
type Declared interface {
	ReadModel
	// Declares returns the declaration as text. If the text changes while the SchemaVersion stays the same, the
	// application fails to start. If the text is empty, the migrations are compared instead.
	Declares() string
}

// Durable is a ReadModel whose batches must not be applied again after PostgreSQL crashes. Its transactions wait until
// they are on disk, which can take a tenth of a second. The transactions of other read models do not wait. A crash can
// undo their batches together with the checkpoints, and these batches are then applied again.
type Durable interface {
	ReadModel
	// Durable reports whether the model needs that guarantee.
	Durable() bool
}

// IsDurable reports whether the transactions of a model wait until they are on disk.
func IsDurable(model ReadModel) bool {
	durable, ok := model.(Durable)
	return ok && durable.Durable()
}

// Retained is a ReadModel with tables that do not follow from the events, such as those that are filled from the
// outcomes of commands. Kafka deletes outcomes after their retention time, so a rebuild copies these tables.
type Retained interface {
	ReadModel
	// RetainedTables returns the names of these tables. They are not compared with the log.
	RetainedTables() []string
	// Inherit copies rows from the previous version, whose tables are in previousSchema. It copies only the rows that
	// can no longer be rebuilt from the log. It is called whenever readers switch to another version, so the previous
	// version can have a lower or a higher schema version. An error prevents the switch.
	Inherit(ctx context.Context, tx pgx.Tx, previousSchema string) error
}

// Listed is the ReadModel of a list, which has a row for each stream.
type Listed interface {
	ReadModel
	// AllRowsView returns the name of the view with the rows of all tenants. Its key is the columns id and tenant.
	AllRowsView() string
}

// Generated is the ReadModel of a table, whose migrations follow from the message of its rows.
type Generated interface {
	Declared
	// IsGenerated only marks the model.
	IsGenerated()
}

// Volatile is a ReadModel with columns whose values do not follow from the events.
type Volatile interface {
	ReadModel
	// VolatileColumns returns these columns, as "column" or "table.column". They are not compared with the log.
	VolatileColumns() []string
}

// VolatileColumnsOf returns the volatile columns of a model, which has none unless it is Volatile.
func VolatileColumnsOf(model ReadModel) []string {
	if volatile, ok := model.(Volatile); ok {
		return volatile.VolatileColumns()
	}

	return nil
}

// SearchIndex is a ReadModel whose documents are in a search server. An index that is built from the rows of other read
// models is their mirror. When another version of such a source becomes active, a new version of the mirror is
// requested.
type SearchIndex interface {
	ReadModel
	// Sources returns the names of these read models. The result is empty, but not nil, for an index of events.
	Sources() []string
	// OwnSchemaVersion returns the schema version minus the sum of the sources' schema versions.
	OwnSchemaVersion() int
}

// Document is a document of a custom search index, as JSON.
type Document struct {
	ID string
	// IsPersonal is true if the document can contain personal data.
	IsPersonal bool
	Stored     []byte
	// Compute returns the document that the application's code builds from the same input.
	Compute func() ([]byte, error)
}

// EventBatches calls visit with the decoded events that a version of an index of events has applied.
type EventBatches func(visit func([]event.Recorded) error) error

// IndexVersionUnit is what each step of a custom index's Version adds to its OwnSchemaVersion. It is larger than any
// sum of the schema versions of lists, so a higher Version raises the schema version even if a join is removed.
const IndexVersionUnit = 1_000_000_000

// MirrorSuffix ends the name of a list's built-in search index: orders_search mirrors orders.
const MirrorSuffix = "_search"

// identifier matches the valid names of read models, views and tables.
var identifier = regexp.MustCompile(`^[a-z][a-z0-9_]{0,40}$`)

// maxIndexName is the length in bytes at which PostgreSQL truncates a name. An index is identified by its name.
const maxIndexName = 63

// CheckModel checks a read model as far as possible without a database. Errors wrap event.ErrConfig.
func CheckModel(model ReadModel) error {
	switch {
	case model == nil:
		return fmt.Errorf("%w: the read model is nil", event.ErrConfig)
	case consumerinfo.CheckName(model.Name()) != nil:
		return fmt.Errorf("%w: read model name %q must be lower case letters, digits and underscores",
			event.ErrConfig, model.Name())
	case model.SchemaVersion() < 1:
		return fmt.Errorf("%w: read model %s: schema version is %d; it must be 1 or more",
			event.ErrConfig, model.Name(), model.SchemaVersion())
	}

	if err := checkMigrations(model.Migrations()); err != nil {
		return fmt.Errorf("%w: read model %s: %w", event.ErrConfig, model.Name(), err)
	}

	for view, table := range model.Views() {
		if !identifier.MatchString(strings.TrimPrefix(view, "all_")) || !identifier.MatchString(table) {
			return fmt.Errorf("%w: read model %s: view %q of %q must be lower case letters, digits and underscores",
				event.ErrConfig, model.Name(), view, table)
		}
	}

	if indexed, ok := model.(Indexed); ok {
		for name := range indexed.Indexes() {
			if len(name) > maxIndexName {
				return fmt.Errorf("%w: read model %s: shorten the name of the index %s to %d bytes",
					event.ErrConfig, model.Name(), name, maxIndexName)
			}
		}
	}

	return nil
}

// checkMigrations verifies that there are migrations, and that goose will run all of them. It would silently skip a
// file whose name has another form.
func checkMigrations(files fs.FS) error {
	if files == nil {
		return errors.New("it has no migrations to create its tables")
	}

	names, err := fs.Glob(files, "*.[sS][qQ][lL]")
	if err != nil || len(names) == 0 {
		return errors.New("its migrations have no file such as 00001_tables.sql in the top directory; use fs.Sub to " +
			"select a subdirectory")
	}

	for _, name := range names {
		digits, _, _ := strings.Cut(name, "_")
		number, err := strconv.ParseUint(digits, 10, 63)
		if err != nil || number == 0 || !strings.HasSuffix(name, ".sql") {
			return fmt.Errorf("rename the migration %s: its name must consist of a number from 1, an underscore, a "+
				"description and .sql, such as 00001_tables.sql", name)
		}
	}

	return nil
}

// MigrationsIn returns a folder of embedded migrations. It panics if the name of the folder is malformed.
func MigrationsIn(files fs.FS, dir string) fs.FS {
	migrations, err := fs.Sub(files, dir)
	if err != nil {
		panic(err)
	}

	return migrations
}
