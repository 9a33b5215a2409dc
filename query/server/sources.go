package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

type (
	// Sources is everything that a Service reads from. New connects them to PostgreSQL and the search indexes, and
	// tests replace them with fakes.
	Sources = service.Config
	// List is an item of Sources.Lists.
	List = service.List
	// CustomQuery is an item of Sources.CustomQueries.
	CustomQuery = service.CustomQuery
)

// liveShareDivisor limits live queries to a quarter of the connections.
const liveShareDivisor = 4

// Sources returns the sources in PostgreSQL and in the search indexes. The waiter reports their progress.
func (c Config) Sources(waiter *readstore.Waiter) Sources {
	history := readstore.NewHistory(c.Pool, c.Cipher, c.Aggregates...)
	connections := int(c.Pool.Config().MaxConns)
	sources := Sources{
		Aggregates:    c.Aggregates,
		Partitions:    c.Partitions,
		History:       history,
		DeadLetters:   history,
		Progress:      map[string]readstore.Progress{readstore.HistoryModel.Name: waiter.Of(readstore.HistoryModel)},
		Watch:         waiter.Watch,
		LiveRuns:      connections / liveShareDivisor,
		GuardProgress: waiter.Guard,
		IsFilling:     waiter.IsFilling,
		IsRefilling:   waiter.IsRefilling,
		Gaps:          waiter.Gaps,
		MissedChanges: readstore.NewMissedChanges(history, waiter).Of,
		Connections:   connections,
		HasLogin:      c.HasLogin,
		Guard:         c.Guard,
		Logger:        c.Logger,
	}

	sources.EventWatchers = map[string]*readstore.StreamWatcher{}
	for _, typ := range c.Aggregates {
		sources.EventWatchers[typ.Name] = waiter.WatchEvents(typ)
	}

	for _, model := range c.Models {
		sources.Progress[model.Name] = waiter.Of(model)
	}

	for _, list := range c.Lists {
		states := c.statesOf(list)
		sources.Lists = append(sources.Lists, List{List: list, States: states, Watcher: waiter.WatchRows(list)})
		sources.Progress[states.SearchModel().Name] = states.SearchProgress(waiter)
	}

	for _, table := range c.Tables {
		i := slices.IndexFunc(c.Models, func(model readstore.Model) bool { return model.Name == table.Name })
		rows := readstore.NewTable(c.Pool, table)
		sources.Tables = append(sources.Tables, service.Table{Table: table, Model: c.Models[i], Rows: rows})
	}

	indexes := map[string]reads.SearchIndex{}
	for _, model := range c.Indexes {
		indexes[model.Name] = c.indexOf(model, waiter)
		sources.Progress[model.Name] = indexes[model.Name]
	}

	for _, custom := range c.Queries {
		sources.CustomQueries = append(sources.CustomQueries, bind(custom, c.Pool, indexes[custom.Model]))
	}

	sources.WaitFor = WaitFor(c.Models, sources.Lists)
	return sources
}

// statesOf returns the rows of a list. A search reads the search index if there is one, and otherwise these rows.
func (c Config) statesOf(list *listing.List) reads.States {
	rows := readstore.NewStates(c.Pool, list)
	if c.Searcher == nil || len(list.SearchFields) == 0 {
		return rows
	}

	return c.Searcher.Search(rows)
}

// indexOf returns a custom search index.
func (c Config) indexOf(model readstore.Model, waiter *readstore.Waiter) reads.SearchIndex {
	if c.Searcher == nil {
		return disabledIndex{}
	}

	return c.Searcher.Index(model, waiter)
}

const errIndexOff = readstore.IndexError("The search index is turned off, because Elasticsearch is not configured.")

// disabledIndex is the SearchIndex of a process without a Searcher.
type disabledIndex struct{}

func (disabledIndex) Wait(context.Context, []event.Position) ([]event.Position, error) {
	return nil, nil
}

func (disabledIndex) Bind(context.Context, string) (context.Context, error) { return nil, errIndexOff }

// bind connects a query with the search index that it reads or, if index is nil, with PostgreSQL.
func bind(q Query, pool pg.DB, index reads.SearchIndex) CustomQuery {
	handle := func(ctx context.Context, caller sqlviews.Caller, r *query.Request) (any, error) {
		if index == nil {
			return q.Run(ctx, pool, caller, r)
		}

		ctx, err := index.Bind(ctx, r.Tenant)
		if err != nil {
			return nil, err
		}

		return q.RunWithoutTx(ctx, r)
	}
	return CustomQuery{Query: q, Handle: handle}
}

// WaitFor returns the read models behind each value of the header Cqrs-Wait-For: sql, history and, if a list can be
// searched, search.
func WaitFor(sqlModels []readstore.Model, lists []List) map[string][]string {
	waitFor := map[string][]string{"sql": nil, "history": {readstore.HistoryModel.Name}}
	for _, model := range sqlModels {
		waitFor["sql"] = append(waitFor["sql"], model.Name)
	}

	for _, list := range lists {
		if len(list.SearchFields) > 0 {
			waitFor["search"] = append(waitFor["search"], list.States.SearchModel().Name)
		}
	}

	return waitFor
}

// FromSources checks that the sources are complete, and returns their Service. Its errors wrap event.ErrConfig.
func FromSources(sources Sources) (*Service, error) {
	if len(sources.Aggregates) == 0 {
		return nil, fmt.Errorf("%w: queries: Aggregates is empty", event.ErrConfig)
	}
	if sources.DeadLetters == nil && (len(sources.Lists) > 0 || sources.History != nil) {
		return nil, fmt.Errorf("%w: queries: DeadLetters is missing", event.ErrConfig)
	}

	for _, name := range queriedModels(sources) {
		if sources.Progress[name] == nil {
			return nil, fmt.Errorf("%w: queries: Progress of %s is missing", event.ErrConfig, name)
		}
	}

	return service.New(sources), nil
}

// queriedModels returns the names of the read models that queries read. A name can occur more than once.
func queriedModels(sources Sources) []string {
	var names []string
	if sources.History != nil {
		names = append(names, readstore.HistoryModel.Name)
	}

	for _, list := range sources.Lists {
		names = append(names, list.States.Model().Name, list.States.SearchModel().Name)
	}

	for _, custom := range sources.CustomQueries {
		for model := range custom.Reads.WithJoins() {
			names = append(names, model.Name)
		}
	}

	return names
}
