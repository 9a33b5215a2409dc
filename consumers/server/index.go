package server

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// SelectIndexedEvents returns the projection, without its Model, that passes the events of some types to a search
// index. It also returns the aggregate types that have these events. The projection includes the deletions of their
// streams, and leaves personal fields empty.
func SelectIndexedEvents(
	types []*aggregates.Type, eventTypes []string,
) (selection readmodel.Projection, sources []*aggregates.Type, err error) {
	for _, name := range eventTypes {
		if isBuiltInEvent(name) {
			return selection, nil, fmt.Errorf("remove the handler of %s: cqrsflow itself removes the documents of "+
				"deleted streams, and the index contains no personal data", name)
		}

		for _, source := range withEvent(types, name) {
			if !slices.Contains(sources, source) {
				sources = append(sources, source)
			}
		}
	}

	if slices.ContainsFunc(sources, func(t *aggregates.Type) bool { return t.Deletable }) {
		eventTypes = append(slices.Clip(eventTypes), aggregates.DeletedType)
	}

	wants, missing := recordedEventTypes(types, eventTypes)
	if missing != "" {
		return selection, nil, fmt.Errorf("it reads events of the type %s", missing)
	}

	return readmodel.Projection{
		Aggregates:          slices.Sorted(maps.Keys(wants)),
		Wants:               wants,
		Filter:              filterBuiltInEvents(types, eventTypes, nil),
		WithoutPersonalData: true,
	}, sources, nil
}
