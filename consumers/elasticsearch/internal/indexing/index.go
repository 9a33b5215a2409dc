package indexing

import (
	"context"
	"embed"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

//go:embed migrations
var migrations embed.FS

// Index is the read model of a search index. An index of states has a document for each row of a list, and an index of
// events has any number of documents for each event.
type Index struct {
	// List is nil for an index of events.
	List   *listing.List
	Client *elastic.Client
	// Custom is nil for the list's built-in index.
	Custom *Custom
}

// Custom defines an index of the application.
type Custom struct {
	Name    string
	Version int
	Layout  elastic.Layout
	// Events is set for an index of events, and the following fields for an index of states.
	Events *Events
	Joins  []Join
	// Document returns the value to encode as JSON, or nil. joined contains a view or nil for each of the Joins.
	Document func(row elastic.Row, view any, joined []any) any
}

// Join is a field of the index's list that contains the ID of a row of a list.
type Join struct {
	Field listing.Field
	List  *listing.List
}

var (
	_ readmodel.SearchIndex = Index{}
	_ readmodel.Declared    = Index{}
)

// Projection returns the projection for the Index. The projection of an index of states is raw (its events are not
// decoded), because its documents are built from rows.
func (x Index) Projection() readmodel.Projection {
	if events := x.events(); events != nil {
		selection := events.Selection
		selection.Model = x
		selection.Coalesces = true // Each batch ends with a small request and a checkpoint.
		return selection
	}

	result := readmodel.Projection{Model: x, Raw: true}
	for _, list := range x.lists() {
		result.Aggregates = append(result.Aggregates, list.Type.Name)
	}

	return result
}

// Name returns the name of a custom index, or the name of the list with "_search" at its end.
func (x Index) Name() string {
	if x.Custom != nil {
		return x.Custom.Name
	}

	return x.List.Name() + readmodel.MirrorSuffix
}

// events returns nil for an index of states.
func (x Index) events() *Events {
	if x.Custom == nil {
		return nil
	}

	return x.Custom.Events
}

// isTenanted reports whether the documents belong to tenants.
func (x Index) isTenanted() bool {
	if events := x.events(); events != nil {
		return events.Tenanted
	}

	return x.List.Type.Tenanted
}

func (x Index) joins() []Join {
	if x.Custom == nil {
		return nil
	}

	return x.Custom.Joins
}

// lists returns the index's list and the joined lists, each once. An index of events has none.
func (x Index) lists() []*listing.List {
	if x.events() != nil {
		return nil
	}

	all := []*listing.List{x.List}
	for _, join := range x.joins() {
		if !slices.Contains(all, join.List) {
			all = append(all, join.List)
		}
	}

	return all
}

// Sources implements readmodel.SearchIndex.
func (x Index) Sources() []string {
	names := []string{} // PostgreSQL would get NULL for a nil slice.
	for _, list := range x.lists() {
		names = append(names, list.Name())
	}

	return names
}

// Layout returns the settings and the mappings.
func (x Index) Layout() elastic.Layout {
	if x.Custom != nil {
		return x.Custom.Layout
	}

	return elastic.LayoutOf(x.List)
}

// SchemaVersion returns the sum of the lists' schema versions and OwnSchemaVersion.
func (x Index) SchemaVersion() int {
	sum := x.OwnSchemaVersion()
	for _, list := range x.lists() {
		sum += list.SchemaVersion()
	}

	return sum
}

// OwnSchemaVersion implements readmodel.SearchIndex. It combines the version of the format and Custom.Version.
func (x Index) OwnSchemaVersion() int {
	if x.Custom == nil {
		return elastic.Definition
	}

	return elastic.Definition + x.Custom.Version*readmodel.IndexVersionUnit
}

// Declares implements readmodel.Declared. It describes the fields that the documents contain.
func (x Index) Declares() string {
	if events := x.events(); events != nil {
		return x.Custom.Layout.String() + " " + events.Declared
	}

	if x.Custom != nil {
		// The schema version is a sum. It stays the same if one list gets a higher version, and another a lower one.
		parts := []string{x.Custom.Layout.String(), x.List.Name()}
		for _, join := range x.Custom.Joins {
			parts = append(parts, join.Field.Name, join.List.Name(), strconv.Itoa(join.List.SchemaVersion()))
		}

		return strings.Join(parts, " ")
	}

	names := []string{lists.Model{List: x.List}.Declares(), "by"}
	for _, f := range x.List.Fields {
		names = append(names, f.Name)
	}

	return strings.Join(names, " ")
}

// Migrations returns the migration that creates the PostgreSQL table in which the name of the index is recorded.
func (x Index) Migrations() fs.FS { return readmodel.MigrationsIn(migrations, "migrations") }

// Views returns the SQL view of that table. Searches read the view to find the active index.
func (x Index) Views() map[string]string { return map[string]string{x.Name(): "documents"} }

// Apply implements readmodel.ReadModel. It does nothing: the sink of Versions.Prepare has sent the documents, outside
// the transaction that stores the progress.
func (x Index) Apply(context.Context, pgx.Tx, *readmodel.Batch) error { return nil }

// Queue implements readmodel.Queued. Like Apply, it does nothing.
func (Index) Queue(context.Context, *pgx.Batch, *readmodel.Batch, readmodel.Tables) error { return nil }

// indexName returns the name in Elasticsearch of the index with a suffix.
func (x Index) indexName(suffix string) string { return x.Client.Name(x.Name() + "-" + suffix) }

// Parallel implements readmodel.Parallel. Batches can be applied in parallel, because Apply changes no rows.
func (Index) Parallel() bool { return true }
