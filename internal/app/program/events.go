package program

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// recordedEventTypes returns, by log, the recorded event types that a consumer must read to receive the types in
// eventTypes. The result contains these types themselves, and the old types that are upcast to them.
//
// Some upcasters need a real event to choose the new type. Their old types are always included. That is harmless,
// because a handler is called only if the upcaster returns the handler's type.
//
// If one of eventTypes can never be received, the result missing contains that type's name and the reason.
func recordedEventTypes(types []*aggregates.Type, eventTypes []string) (byLog map[string][]string, missing string) {
	byLog = map[string][]string{}
	found := map[string]bool{}
	for _, aggregateType := range types {
		var wanted, undetermined []string
		for _, recorded := range aggregateType.Events {
			current := decodedType(aggregateType, recorded)
			if i := slices.Index(eventTypes, cmp.Or(current, recorded)); i >= 0 {
				found[eventTypes[i]] = true
				wanted = append(wanted, recorded)
			} else if current == "" {
				undetermined = append(undetermined, recorded)
			}
		}

		if len(wanted) > 0 {
			byLog[aggregateType.Log()] = slices.Concat(byLog[aggregateType.Log()], wanted, undetermined)
		}
	}

	for _, name := range eventTypes {
		if !found[name] {
			return nil, name + ", " + explainMissing(types, name)
		}
	}

	return byLog, ""
}

// explainMissing explains why no event is decoded to the type with that name.
func explainMissing(types []*aggregates.Type, name string) string {
	for _, t := range types {
		if slices.Contains(t.Events, name) {
			return "an old type that functions receive as " + cmp.Or(decodedType(t, name), "another one, or not at all")
		}
	}

	return "which no aggregate registers"
}

// decodedType returns the type to which the codec decodes an empty event of a recorded type. It returns "" if decoding
// fails, for example because an upcaster requires a field.
func decodedType(aggregateType *aggregates.Type, recorded string) string {
	body, err := aggregateType.Codec.DecodeEvent(&event.Envelope{
		Aggregate:   aggregateType.Name,
		Stream:      "s",
		Version:     1,
		Type:        recorded,
		ContentType: schemas.ContentTypeProtobuf,
		Time:        time.Unix(0, 0),
	})
	message, ok := body.(proto.Message)
	if err != nil || !ok {
		return ""
	}

	return schemas.Name(message)
}
