package server

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Several aggregates can have the built-in events decider.Forgotten and decider.Deleted, so their types do not tell
// which aggregates a consumer is interested in. The consumer's other events do.

// isBuiltInEvent reports whether an event type is decider.Forgotten or decider.Deleted.
func isBuiltInEvent(name string) bool {
	return name == personal.ForgottenType || name == aggregates.DeletedType
}

// builtInSources returns the aggregate types from which a consumer of eventTypes receives a built-in event: those from
// which it also receives other events. If none of them has the built-in event, the consumer receives that event from
// all aggregates.
func builtInSources(types []*aggregates.Type, eventTypes []string, builtIn string) []*aggregates.Type {
	all := withEvent(types, builtIn)
	var related []*aggregates.Type
	for _, aggregateType := range all {
		isSource := func(name string) bool {
			return !isBuiltInEvent(name) && len(recordedAs(aggregateType, name)) > 0
		}
		if slices.ContainsFunc(eventTypes, isSource) {
			related = append(related, aggregateType)
		}
	}

	if len(related) == 0 {
		return all
	}

	return related
}

// filterBuiltInEvents extends a consumer's filter, which may be nil, so that it passes exactly the built-in events of
// the builtInSources. Those of other aggregate types can be in the same log, if that is a consistency boundary. The
// consumer's filter is not asked, because a built-in event lacks the metadata and the principal of the events that it
// erases or deletes.
func filterBuiltInEvents(
	types []*aggregates.Type,
	eventTypes []string,
	filter func(*event.Envelope) bool,
) func(*event.Envelope) bool {
	sources := map[string][]string{} // the names of aggregate types, by built-in event
	for _, name := range eventTypes {
		if isBuiltInEvent(name) {
			sources[name] = aggregates.Names(builtInSources(types, eventTypes, name))
		}
	}

	if len(sources) == 0 {
		return filter
	}

	return func(e *event.Envelope) bool {
		if names, isHandled := sources[e.Type]; isHandled {
			return slices.Contains(names, e.Aggregate)
		}

		return filter == nil || filter(e)
	}
}

// checkDeletion returns an error if a projection of eventTypes receives events of a deletable aggregate, but not the
// deletions of its streams. handler is the code that it lacks.
func checkDeletion(projection, handler string, types []*aggregates.Type, eventTypes []string) error {
	if slices.Contains(eventTypes, aggregates.DeletedType) {
		return nil
	}

	for _, name := range eventTypes {
		for _, source := range sourcesOf(types, eventTypes, name) {
			if source.Deletable && !isBuiltInEvent(name) {
				return configErrorf("the projection %s handles %s, but it would not notice that a stream of %s is "+
					"deleted: add %s to remove its rows, with an empty function if the rows are to stay",
					projection, name, source.Name, handler)
			}
		}
	}

	return nil
}
