// Package tenancy restricts an application's SQL to one tenant, even if the SQL never mentions tenants.
//
// Each table of a read model is renamed to all_<name>, and an updatable view takes its name. The view contains the rows
// whose "tenant" column equals the setting cqrsflow.tenant of the SQL transaction, and new rows get that value. The
// setting is changed before an event is applied and before a query runs. Row-level security is not enough, because it
// applies neither to a table's owner nor to a superuser, and most applications connect as one of these roles.
//
// Some objects bypass a view, such as a function that is bound to the table. check.sql rejects them (ADR 40).
package tenancy

import (
	"context"
	_ "embed"
	"io/fs"
	"iter"
	"testing/fstest"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

//go:embed tenants.sql
var migration []byte

// tenantsName is the file name under which tenants.sql runs. Its number is higher than any timestamp in seconds, so it
// runs after the application's migrations.
const tenantsName = "999999999999999_tenants.sql"

//go:embed check.sql
var check []byte

// checkName is the file name under which check.sql runs. It has the highest number that a migration can have, so that
// the check sees the objects of all other migrations.
const checkName = "9223372036854775807_check_tenants.sql"

// Enter sets the tenant until the end of the SQL transaction.
const Enter = `SELECT set_config('cqrsflow.tenant', $1, true)`

// Model returns a read model that applies each event within the event's tenant. Events without a tenant have the
// tenant "", and so do their rows. The result is Parallel or Durable if the wrapped model is.
func Model(wrapped readmodel.ReadModel) readmodel.ReadModel {
	_, isQueued := wrapped.(readmodel.Queued)
	if !isQueued || readmodel.IsDurable(wrapped) { // shared transactions are not durable
		return model{wrapped}
	}

	return queued{model{wrapped}}
}

// model implements all optional interfaces of package readmodel except Queued, because they have no effect if their
// methods return zero values.
type model struct{ readmodel.ReadModel }

// queued is a model that is also Queued.
type queued struct{ model }

func (m model) Parallel() bool { return readmodel.IsParallel(m.ReadModel) }
func (m model) Durable() bool  { return readmodel.IsDurable(m.ReadModel) }

func (m model) ErasesBesideApply() bool { return readmodel.ErasesBesideApply(m.ReadModel) }

// Migrations returns the application's migrations, followed by a migration that restricts their tables and a migration
// that checks the result.
func (m model) Migrations() fs.FS {
	own := m.ReadModel.Migrations()
	names, _ := fs.Glob(own, "*.sql") // readmodel.CheckModel has found them
	all := fstest.MapFS{tenantsName: {Data: migration}, checkName: {Data: check}}
	for _, name := range names {
		text, err := fs.ReadFile(own, name)
		if err != nil {
			return unreadableFS{err}
		}

		all[name] = &fstest.MapFile{Data: text}
	}

	return all
}

// unreadableFS is a file system that always returns an error.
type unreadableFS struct{ err error }

func (u unreadableFS) Open(string) (fs.File, error) { return nil, u.err }

// Apply applies the events of each tenant in the batch, after it has set that tenant.
func (m model) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	for tenant, part := range byTenant(b) {
		if _, err := tx.Exec(ctx, Enter, tenant); err != nil {
			return err
		}

		if err := m.ReadModel.Apply(ctx, tx, part); err != nil {
			return err
		}
	}

	return nil
}

// Apply sends the statements of all tenants together. It needs one round trip, however often the tenant changes.
func (m queued) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	var q pgx.Batch
	if err := m.Queue(ctx, &q, b, readmodel.Tables{DB: tx}); err != nil {
		return err
	}

	return tx.SendBatch(ctx, &q).Close()
}

// Queue queues the statements of each tenant in the batch, after a statement that sets that tenant.
func (m queued) Queue(ctx context.Context, q *pgx.Batch, b *readmodel.Batch, current readmodel.Tables) error {
	db := current.DB
	for tenant, part := range byTenant(b) {
		q.Queue(Enter, tenant)
		current.DB = tenantDB{db, tenant}
		if err := m.ReadModel.(readmodel.Queued).Queue(ctx, q, part, current); err != nil {
			return err
		}
	}

	return nil
}

// tenantDB reads the tables of a Queued model in a tenant.
type tenantDB struct {
	db interface {
		SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	}
	tenant string
}

// SendBatch sets the tenant, and then runs the statements.
func (w tenantDB) SendBatch(ctx context.Context, q *pgx.Batch) pgx.BatchResults {
	all := &pgx.Batch{}
	all.Queue(Enter, w.tenant)
	all.QueuedQueries = append(all.QueuedQueries, q.QueuedQueries...)
	results := w.db.SendBatch(ctx, all)
	_, _ = results.Exec() // skips the result of Enter; if Enter has failed, all later calls return its error
	return results
}

// byTenant divides a batch wherever the tenant changes, which preserves the order of the events.
func byTenant(batch *readmodel.Batch) iter.Seq2[string, *readmodel.Batch] {
	return func(yield func(string, *readmodel.Batch) bool) {
		for events := batch.Events; len(events) > 0; {
			n := 1
			for n < len(events) && events[n].Tenant == events[0].Tenant {
				n++
			}

			part := *batch
			part.Events = events[:n]
			part.Outcomes = nil
			events = events[n:]
			if !yield(part.Events[0].Tenant, &part) {
				return
			}
		}

		for i := range batch.Outcomes {
			part := *batch
			part.Events = nil
			part.Outcomes = batch.Outcomes[i : i+1]
			if !yield(batch.Outcomes[i].Tenant, &part) {
				return
			}
		}
	}
}

// Declares returns the declaration of the wrapped model, if any. Because every model with tenants implements
// readmodel.Declared, a migration that changes without a new schema version is an error.
func (m model) Declares() string {
	if d, ok := m.ReadModel.(readmodel.Declared); ok {
		return d.Declares()
	}

	return ""
}

// Indexes returns the wrapped model's indexes, on the renamed tables. A definition begins with its table's name.
func (m model) Indexes() map[string]string {
	indexes := map[string]string{}
	if indexed, ok := m.ReadModel.(readmodel.Indexed); ok {
		for name, definition := range indexed.Indexes() {
			indexes[name] = "all_" + definition
		}
	}

	return indexes
}

// Columns returns the computed columns of the wrapped model, if any.
func (m model) Columns() []string {
	if t, ok := m.ReadModel.(readmodel.Typed); ok {
		return t.Columns()
	}

	return nil
}

// Relations returns the relations of the wrapped model, if any.
func (m model) Relations() sqlviews.Relations { return readmodel.RelationsOf(m.ReadModel) }

// RetainedTables returns the new names of the wrapped model's retained tables.
func (m model) RetainedTables() (tables []string) {
	if retained, ok := m.ReadModel.(readmodel.Retained); ok {
		for _, name := range retained.RetainedTables() {
			tables = append(tables, "all_"+name)
		}
	}

	return tables
}

func (m model) VolatileColumns() []string { return readmodel.VolatileColumnsOf(m.ReadModel) }

// Inherit runs without a tenant, so the wrapped model must use the tables all_<name>.
func (m model) Inherit(ctx context.Context, tx pgx.Tx, from string) error {
	if retained, ok := m.ReadModel.(readmodel.Retained); ok {
		return retained.Inherit(ctx, tx, from)
	}

	return nil
}
