package server

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

var errNoErasureHandler = errors.New("this subscriber stores personal data in another release, but this release " +
	"has no handler for *decider.Forgotten: deploy a release with that handler, and retry this dead letter")

// KeepingErasures returns the form in which a subscriber runs if another release has set its StoresPersonalData. If
// the subscriber has no handler for erasures, they become dead letters. It must not read past them, because receipts
// take its checkpoint as proof that the data has been removed.
func (s Subscriber) KeepingErasures(types []*aggregates.Type) Subscriber {
	var events []string
	for _, handler := range s.On {
		events = append(events, handler.Event)
	}

	if slices.Contains(events, personal.ForgottenType) {
		return s
	}

	events = append(events, personal.ForgottenType)
	wants, missing := recordedEventTypes(types, events)
	if missing != "" { // This release has no personal fields, so it waits at an erasure as at any unknown event.
		return s
	}

	keep := func(context.Context, *event.Recorded) error { return consumers.DeadLetter(errNoErasureHandler) }
	s.On = append(slices.Clip(s.On), subscriber.Handler{Event: personal.ForgottenType, Call: keep})
	s.StoresPersonalData = true // so that a seek skips no erasure either
	s.Projection.Wants = wants
	s.Projection.Aggregates = slices.Sorted(maps.Keys(wants))
	s.Projection.Filter = filterBuiltInEvents(types, events, nil)
	if key := s.RetryKey; key != nil {
		s.RetryKey = func(e *event.Recorded) string {
			if e.Type == personal.ForgottenType { // The application's function does not expect this type.
				return ""
			}

			return key(e)
		}
	}

	return s
}

// checkErasure returns an error if a projection of eventTypes receives personal fields, but not their erasure.
func checkErasure(projection string, types []*aggregates.Type, eventTypes []string) error {
	if slices.Contains(eventTypes, personal.ForgottenType) {
		return nil
	}

	for _, name := range eventTypes {
		for _, source := range withEvent(types, name) {
			if field := findPersonalField(source, name); field != "" {
				return configErrorf("the projection %s handles %s and can receive the personal field %s, but it would "+
					"not notice an erasure: add projection.On(func(q *pgx.Batch, e *event.Recorded, body "+
					"*decider.Forgotten) { … }) to remove the data, with an empty function if the projection stores "+
					"no personal data", projection, name, field)
			}
		}
	}

	return nil
}

// findPersonalField returns the name of a personal field of an event type, or of an old type that may be upcast to it.
// It returns "" if there is none.
func findPersonalField(source *aggregates.Type, eventType string) string {
	if !source.Personal {
		return ""
	}

	for _, recorded := range slices.Concat(recordedAs(source, eventType), recordedAs(source, "")) {
		fields := personal.Fields(source.Messages[recorded].Descriptor())
		if len(fields) > 0 && !slices.Contains(source.Retired, recorded) {
			return string(fields[0].FullName())
		}
	}

	return ""
}
