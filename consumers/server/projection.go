package server

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// ResolveProjection checks a custom projection, and finds the events that it reads. types are the program's aggregate
// types, and logs are their logs. Errors wrap event.ErrConfig.
func ResolveProjection(spec projection.Spec, types, logs []*aggregates.Type) (readmodel.Projection, error) {
	if err := custom.CheckSpec(spec); err != nil {
		return readmodel.Projection{}, err
	}

	resolved := custom.ProjectionOf(spec)
	if err := readmodel.CheckModel(resolved.Model); err != nil {
		return readmodel.Projection{}, err
	}

	name := resolved.Model.Name()
	var events []string
	for _, handler := range spec.On {
		if hidden.Get(handler) == nil {
			return readmodel.Projection{},
				configErrorf("the read model %s has no function for %s: pass one to projection.On", name, handler.Event)
		}

		events = append(events, handler.Event)
	}

	if spec.Apply == nil {
		if len(events) == 0 {
			return readmodel.Projection{}, configErrorf("the read model %s reads no events: On is empty", name)
		}

		var missing string
		resolved.Wants, missing = recordedEventTypes(types, events)
		if missing != "" {
			return readmodel.Projection{}, configErrorf("the read model %s reads events of the type %s", name, missing)
		}

		if err := checkErasure(name, types, events); err != nil {
			return readmodel.Projection{}, err
		}

		const handler = "projection.On(func(q *pgx.Batch, e *event.Recorded, _ *decider.Deleted) { … })"
		if err := checkDeletion(name, handler, types, events); err != nil {
			return readmodel.Projection{}, err
		}

		resolved.Aggregates = slices.Sorted(maps.Keys(resolved.Wants))
		resolved.Filter = filterBuiltInEvents(types, events, resolved.Filter)
	}

	for _, aggregate := range resolved.Aggregates {
		if aggregates.LogOf(logs, aggregate) == nil {
			return readmodel.Projection{}, configErrorf(
				"the read model %s reads the aggregate type %q, which is not registered; registered are %s",
				name, aggregate, strings.Join(aggregates.Names(types), ", "))
		}
	}

	if spec.Apply != nil && !spec.Raw {
		if err := checkRemovalsBesideApply(name, typesIn(resolved.Aggregates, types, logs), events); err != nil {
			return readmodel.Projection{}, err
		}
	}

	if aggregates.HasTenants(logs, resolved.Aggregates) {
		resolved.Model = tenancy.Model(resolved.Model)
	}

	return resolved, nil
}

// typesIn returns the aggregate types in the logs of some aggregate types or boundaries. No names stand for all logs.
func typesIn(names []string, types, logs []*aggregates.Type) []*aggregates.Type {
	return slices.DeleteFunc(slices.Clone(types), func(typ *aggregates.Type) bool {
		isItsLog := func(name string) bool { return aggregates.LogOf(logs, name).Name == typ.Log() }
		return len(names) > 0 && !slices.ContainsFunc(names, isItsLog)
	})
}

// checkRemovalsBesideApply is checkErasure and checkDeletion for a projection whose function Apply receives all events
// of some aggregate types. handled are the event types of its handlers.
func checkRemovalsBesideApply(projection string, sources []*aggregates.Type, handled []string) error {
	for _, source := range sources {
		if source.Personal && !slices.Contains(handled, personal.ForgottenType) {
			return configErrorf("the projection %s receives the personal fields of %s in Apply, but does not handle "+
				"an erasure: add projection.On(func(q *pgx.Batch, e *event.Recorded, body *decider.Forgotten) { … }) "+
				"to On, with an empty function if Apply removes the data or stores none", projection, source.Name)
		}

		if source.Deletable && !slices.Contains(handled, aggregates.DeletedType) {
			return configErrorf("the projection %s receives the events of %s in Apply, but has no handler for a "+
				"deleted stream: add projection.On(func(q *pgx.Batch, e *event.Recorded, _ *decider.Deleted) { … }) "+
				"to On, with an empty function if Apply removes the rows or they are to stay", projection, source.Name)
		}
	}

	return nil
}

// CustomModel returns the read model of a projection that a feature defines. It does not check the spec.
func CustomModel(spec projection.Spec) readmodel.ReadModel { return custom.FromSpec(spec) }

// ListProjection returns the projection that fills a list.
func ListProjection(list *listing.List) readmodel.Projection { return lists.Projection(list) }

// configErrorf is like fmt.Errorf, but the error wraps event.ErrConfig.
func configErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...)
}
