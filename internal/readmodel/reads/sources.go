package reads

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// States reads the read model of a list. *readstore.States implements it.
type States interface {
	// Model returns the read model that a query must wait for.
	Model() readstore.Model
	// SearchModel returns the read model that a full-text search must wait for.
	SearchModel() readstore.Model
	// SearchProgress returns the progress of SearchModel.
	SearchProgress(w *readstore.Waiter) readstore.Progress
	// Get returns the row of a stream. It finds only the rows in the scope.
	Get(ctx context.Context, id event.StreamID, scope policy.Scope) (readstore.State, error)
	// List returns a page of rows.
	List(ctx context.Context, f readstore.StateFilter) (readstore.Found, error)
	// Each calls visit for the rows of all pages.
	Each(ctx context.Context, f readstore.StateFilter, visit func(readstore.State) error) error
	// StaleRows returns the rows that match a filter, and whose relations may be out of date.
	StaleRows(ctx context.Context, f readstore.StateFilter) ([]readstore.StaleRow, error)
}

// Searcher is the server with the search indexes.
type Searcher interface {
	// Search returns a list that reads from rows, but uses its built-in index for full-text search.
	Search(rows *readstore.States) States
	// Index returns a custom search index.
	Index(readstore.Model, *readstore.Waiter) SearchIndex
	// Abandoned returns the names of the indexes that have this system's prefix, but that PostgreSQL does not know.
	Abandoned(context.Context) ([]string, error)
	// Refresh makes all written documents visible, and fails unless all indexes can be searched. It is for tests.
	Refresh(context.Context) error
	// DeleteAll deletes all indexes with this system's prefix. It is for tests, and works after the process has ended.
	DeleteAll(context.Context) error
}

// SearchIndex is a custom search index, as queries see it.
type SearchIndex interface {
	readstore.Progress
	// Bind returns the context in which the handler of a query can search a tenant's documents.
	Bind(ctx context.Context, tenant string) (context.Context, error)
}
