package app

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// Searcher is the server with the search indexes.
type Searcher interface {
	// Search returns a list that reads from rows, but uses its built-in index for full-text search.
	Search(rows *readstore.States) queryservice.States
	// Index returns one of Program.IndexModels.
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

const errIndexOff = readstore.IndexError("The search index is turned off, because Elasticsearch is not configured.")

// disabledIndex is the SearchIndex of a process without a Searcher.
type disabledIndex struct{}

func (disabledIndex) Wait(context.Context, []event.Position) ([]event.Position, error) {
	return nil, nil
}

func (disabledIndex) Bind(context.Context, string) (context.Context, error) { return nil, errIndexOff }

// addCustomQueries adds the custom queries to the configuration of the API, and the search indexes that they can read.
func (p *Process) addCustomQueries(cfg *api.Config, waiter *readstore.Waiter) {
	indexes := map[string]SearchIndex{}
	for _, model := range p.Program.IndexModels() {
		var index SearchIndex = disabledIndex{}
		if p.Searcher != nil {
			index = p.Searcher.Index(model, waiter)
		}

		indexes[model.Name] = index
		cfg.Progress[model.Name] = index
	}

	for _, custom := range p.Program.Queries {
		handle := func(ctx context.Context, r *query.Request) (_ any, err error) {
			if index := indexes[custom.Model]; index != nil {
				if ctx, err = index.Bind(ctx, r.Tenant); err != nil {
					return nil, err
				}

				return custom.RunWithoutTx(ctx, r)
			}

			return custom.Run(ctx, p.Store.Pool(), r)
		}
		cfg.CustomQueries = append(cfg.CustomQueries, queryservice.CustomQuery{
			Operation: custom.Operation,
			Reads:     custom.Reads,
			Action:    custom.Action,
			Handle:    handle,
		})
	}
}
