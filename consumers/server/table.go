package server

import (
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/tables"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// TableDefinition is the content of a part of package table.
type TableDefinition = tables.Definition

// ResolveTable checks a table, and finds the events that it reads. types are the program's aggregate types. Errors wrap
// event.ErrConfig.
func ResolveTable(definition TableDefinition, types []*aggregates.Type) (*listing.Table, readmodel.Projection, error) {
	name := definition.Options.Name
	events := definition.EventTypes()
	sources := slices.DeleteFunc(slices.Clone(types), func(typ *aggregates.Type) bool {
		isSource := func(eventType string) bool { return slices.Contains(sourcesOf(types, events, eventType), typ) }
		return !slices.ContainsFunc(events, isSource)
	})

	isDeletable := func(typ *aggregates.Type) bool { return typ.Deletable }
	if definition.IsOfEvents && slices.ContainsFunc(sources, isDeletable) {
		events = append(events, aggregates.DeletedType)
	}

	wants, missing := recordedEventTypes(types, events)
	if missing != "" {
		return nil, readmodel.Projection{}, configErrorf("the table %s reads events of the type %s", name, missing)
	}

	const handler = "On(func(rows table.Rows[R], e *event.Recorded, _ *decider.Deleted) { … })"
	if err := checkDeletion(name, handler, types, events); err != nil {
		return nil, readmodel.Projection{}, err
	}

	table, model, err := tables.New(definition, sources)
	if err != nil {
		return nil, readmodel.Projection{}, err
	}

	return table, readmodel.Projection{
		Model:               model,
		Aggregates:          slices.Sorted(maps.Keys(wants)),
		Wants:               wants,
		Filter:              filterBuiltInEvents(types, events, nil),
		WithoutPersonalData: true,
	}, readmodel.CheckModel(model)
}
