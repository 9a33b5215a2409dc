package server

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// recordedEventTypes returns, by log, the recorded event types that a consumer must read to receive the types in
// eventTypes. The result contains these types themselves, and the old types that are upcast to them. It contains
// a built-in event only for the logs of its builtInSources.
//
// Some upcasters need a real event to choose the new type. Their old types are always included. That is harmless,
// because a handler is called only if the upcaster returns the handler's type.
//
// If one of eventTypes can never be received, the result missing contains that type's name and the reason.
func recordedEventTypes(types []*aggregates.Type, eventTypes []string) (byLog map[string][]string, missing string) {
	byLog = map[string][]string{}
	for _, name := range eventTypes {
		sources := sourcesOf(types, eventTypes, name)
		if len(sources) == 0 {
			return nil, name + ", " + explainMissing(types, name)
		}

		for _, source := range sources {
			log := source.Log()
			for _, recorded := range slices.Concat(recordedAs(source, name), recordedAs(source, "")) {
				if !slices.Contains(byLog[log], recorded) {
					byLog[log] = append(byLog[log], recorded)
				}
			}
		}
	}

	return byLog, ""
}

// Selector returns a function that reports whether a consumer gets an event. wants contains its event types by log, and
// its filter may be nil.
func Selector(wants map[string][]string, filter func(*event.Envelope) bool) func(*event.Envelope) bool {
	return func(e *event.Envelope) bool {
		return slices.Contains(wants[e.Address().Log()], e.Type) && (filter == nil || filter(e))
	}
}

// sourcesOf returns the aggregate types from which a consumer of eventTypes receives the event type with that name.
func sourcesOf(types []*aggregates.Type, eventTypes []string, name string) []*aggregates.Type {
	if isBuiltInEvent(name) {
		return builtInSources(types, eventTypes, name)
	}

	return withEvent(types, name)
}

// withEvent returns the aggregate types that have events of the type with that name.
func withEvent(types []*aggregates.Type, name string) []*aggregates.Type {
	lacksEvent := func(t *aggregates.Type) bool { return len(recordedAs(t, name)) == 0 }
	return slices.DeleteFunc(slices.Clone(types), lacksEvent)
}

// recordedAs returns the recorded event types of an aggregate type that handlers receive as the type with that name.
// For the empty name, it returns the old types for which that is unknown.
func recordedAs(aggregateType *aggregates.Type, name string) []string {
	var matching []string
	for _, recorded := range aggregateType.Events {
		current := decodedType(aggregateType, recorded)
		if current == name || current == "" && recorded == name {
			matching = append(matching, recorded)
		}
	}

	return matching
}

// explainMissing explains why no event is decoded to the type with that name.
func explainMissing(types []*aggregates.Type, name string) string {
	for _, t := range types {
		if slices.Contains(t.Events, name) {
			current := cmp.Or(decodedType(t, name), "another one, or not at all")
			return "an old type that functions receive as " + current + "; handle the current type instead"
		}
	}

	switch name {
	case personal.ForgottenType:
		return "which only aggregates with personal fields have"
	case aggregates.DeletedType:
		return "which only aggregates with decider.Deletable have"
	}

	return "which no aggregate registers; is their aggregate among the parts of the program?"
}

// decodedType returns the type to which the codec decodes an empty event of a recorded type. It returns "" if decoding
// fails, for example because an upcaster requires a field.
func decodedType(aggregateType *aggregates.Type, recorded string) string {
	body, err := aggregateType.Codec.DecodeEvent(&event.Envelope{
		Aggregate:   aggregateType.Name,
		Stream:      "s",
		Version:     1,
		Type:        recorded,
		ContentType: codec.ContentTypeProtobuf,
		Time:        time.Unix(0, 0),
	})
	message, ok := body.(proto.Message)
	if err != nil || !ok {
		return ""
	}

	return codec.Name(message)
}
