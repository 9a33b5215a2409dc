// Package pgmodel defines the interfaces between the engine and the read models in PostgreSQL. Built-in projections
// implement them directly. [FromSpec] implements them for the custom projections of package postgres.
package pgmodel

import (
	"context"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// ReadModel defines the tables of a read model, and how events change them. Each of its versions (package rebuild) has
// its own schema, which is the search path when the model's methods run. A version is filled by one process at a time,
// in the order of the events' recorded times, unless the model is Parallel. It must still be safe for concurrent use,
// because two versions can be filled at the same time.
type ReadModel interface {
	// Name returns the projection's name, such as "orders".
	Name() string
	// SchemaVersion returns the number, from 1, of the tables' layout and of how events change them. Raise it when
	// either changes. A new version is then built with the new schema version before readers see it.
	SchemaVersion() int
	// Migrations returns numbered SQL files in goose's format, which create the tables.
	Migrations() fs.FS
	// Views returns the views through which readers see the active version in the schema <prefix>_views, by name, and
	// the table or view of the model that each one shows.
	Views() map[string]string
	// Apply applies a batch to the tables, which it names without a schema. The batch may have events of several
	// partitions and aggregate types, so only Events, Outcomes and Gaps are of use. It must use tx, and neither commit
	// it nor roll it back. Events up to the stored version have been applied before, and must change nothing.
	//
	// For an event that it can never apply, Apply returns the error of postgres.DeadLetter. It may return the server's
	// errors as they are. If such an error is caused by an event's data, or Apply panics, the caller finds the event by
	// calling Apply again with parts of the batch, possibly several times in one transaction, and dead-letters it.
	//
	// After any other error, the batch is retried until it succeeds, and later events wait. The error is logged, and
	// after 30 s the process reports that it is not ready.
	Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error
}

// Parallel is a ReadModel whose partitions may be applied by several processes, concurrently and in any order: each of
// its rows is changed by one stream or partition only, and it reads no others.
type Parallel interface {
	ReadModel
	Parallel()
}

// Queued is a ReadModel that can say in advance which statements a batch needs. Its small batches can then share a
// transaction with those of other read models. If that fails, Apply gets the batch.
type Queued interface {
	ReadModel
	// Queue adds the statements to q that Apply would execute. They name tables without a schema.
	Queue(ctx context.Context, q *pgx.Batch, b *runner.Batch, current Tables) error
}

// Tables are those of a version, outside any transaction. Only the rows that nothing but the batch's streams can change
// are reliable.
type Tables struct {
	DB interface {
		SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	}
	// Schema must be part of the tables' names.
	Schema string
}

// Indexed is a ReadModel with indexes beside its primary keys. They are created once a version has caught up with the
// log, because filling a table is several times faster without them. Adding one requires no new version. An index that
// is no longer needed remains until its version is dropped.
type Indexed interface {
	ReadModel
	// Indexes returns what to index, such as "orders (customer, id)", by the name of the index. The definition of a
	// name must never change.
	Indexes() map[string]string
}

// Typed is a ReadModel whose views have computed columns besides those of the tables. They can change without a new
// version.
type Typed interface {
	ReadModel
	// Columns returns them as in a SELECT, such as "(state->>'dueAt')::timestamptz AS due_at".
	Columns() []string
}

// Declared is a ReadModel whose data also depends on something that the program declares, such as the fields to search.
type Declared interface {
	ReadModel
	// Declares returns it as text. It must not change without the SchemaVersion, or the program does not start. If it
	// is empty, that holds for the migrations.
	Declares() string
}

// Durable is a ReadModel whose batches must not be applied again if the server crashes. Otherwise, transactions do not
// wait until they are on disk, which can take a tenth of a second: a batch is undone with its checkpoint, and applied
// again.
type Durable interface {
	ReadModel
	Durable()
}

// Lasting is a ReadModel with tables of what the log keeps only for a while: the outcomes of commands.
type Lasting interface {
	ReadModel
	// Lasts returns the names of these tables. They are not compared with the log.
	Lasts() []string
	// Inherit copies from the former version, whose schema is given, what the log no longer has. It is called when
	// readers are switched to a version of the same schema version.
	Inherit(ctx context.Context, tx pgx.Tx, from string) error
}

// Mirror is the end of the name of a read model that mirrors the rows of another one: orders_search mirrors orders.
// When another version of the rows becomes active, a new one of the mirror is requested.
const Mirror = "_search"

var identifier = regexp.MustCompile(`^[a-z][a-z0-9_]{0,40}$`)

// CheckModel checks a read model as far as possible without a database. Errors wrap event.ErrConfig.
func CheckModel(m ReadModel) error {
	switch {
	case m == nil:
		return fmt.Errorf("%w: the read model is nil", event.ErrConfig)
	case !identifier.MatchString(m.Name()):
		return fmt.Errorf("%w: read model name %q must be lower case letters, digits and underscores",
			event.ErrConfig, m.Name())
	case m.SchemaVersion() < 1:
		return fmt.Errorf("%w: read model %s: schema version is %d; it must be 1 or more",
			event.ErrConfig, m.Name(), m.SchemaVersion())
	}

	if files := m.Migrations(); files == nil {
		return fmt.Errorf("%w: read model %s: it has no migrations to create its tables", event.ErrConfig, m.Name())
	} else if names, err := fs.Glob(files, "*.sql"); err != nil || len(names) == 0 {
		return fmt.Errorf("%w: read model %s: its migrations have no file such as 00001_tables.sql in the top "+
			"directory; use fs.Sub to select a subdirectory", event.ErrConfig, m.Name())
	}

	for view, table := range m.Views() {
		if !identifier.MatchString(strings.TrimPrefix(view, "all_")) || !identifier.MatchString(table) {
			return fmt.Errorf("%w: read model %s: view %q of %q must be lower case letters, digits and underscores",
				event.ErrConfig, m.Name(), view, table)
		}
	}

	return nil
}
