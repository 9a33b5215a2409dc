package mirror

import (
	"context"
	"embed"
	"io/fs"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

//go:embed migrations
var migrations embed.FS

// Index is the read model that mirrors the rows of a list.
type Index struct {
	List   *listing.List
	Client *elastic.Client
}

var (
	_ pgmodel.ReadModel = Index{}
	_ pgmodel.Declared  = Index{}
)

// Projection returns the projection for the Index. The projection is raw (its events are not decoded), because
// documents are built from rows.
func (x Index) Projection() pgmodel.Projection {
	return pgmodel.Projection{Model: x, Aggregates: []string{x.List.Type.Name}, Raw: true}
}

// Name returns the name of the list, with "_search" at its end.
func (x Index) Name() string { return x.List.Name() + pgmodel.MirrorSuffix }

// SchemaVersion returns the schema version of the list plus the version of the document format.
func (x Index) SchemaVersion() int {
	return elastic.Definition + lists.Model{List: x.List}.SchemaVersion()
}

// Declares implements pgmodel.Declared. It describes the fields that the documents contain.
func (x Index) Declares() string {
	names := []string{lists.Model{List: x.List}.Declares(), "by"}
	for _, f := range x.List.Fields {
		names = append(names, f.Name)
	}

	return strings.Join(names, " ")
}

// Migrations returns the migration that creates the PostgreSQL table in which the name of the index is recorded.
func (x Index) Migrations() fs.FS {
	sub, err := fs.Sub(migrations, "migrations")
	if err != nil {
		panic(err) // the name is a constant of this package
	}

	return sub
}

// Views returns the SQL view of that table. Searches read the view to find the active index.
func (x Index) Views() map[string]string { return map[string]string{x.Name(): "documents"} }

// Apply implements pgmodel.ReadModel. It does nothing: the sink of Versions.Prepare has sent the documents, outside
// the transaction that stores the progress.
func (x Index) Apply(context.Context, pgx.Tx, *runner.Batch) error { return nil }

// Queue implements pgmodel.Queued. Like Apply, it does nothing.
func (Index) Queue(context.Context, *pgx.Batch, *runner.Batch, pgmodel.Tables) error { return nil }

// indexName returns the name in Elasticsearch of the index with a suffix.
func (x Index) indexName(suffix string) string { return x.Client.Name(x.Name() + "-" + suffix) }

// Parallel implements pgmodel.Parallel. Batches can be applied in parallel, because Apply changes no rows.
func (Index) Parallel() bool { return true }
