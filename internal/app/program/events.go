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

// sources returns the recorded event types, by log, that are decoded to one of the types in events. These are the types
// themselves and the old types that are upcast to them. If an upcaster needs a real event to choose the new type, its
// old type is included, too. That is harmless, because handlers are called only for the resulting type.
//
// If no event is decoded to one of the types, missing contains that type's name and the reason.
func sources(types []*aggregates.Type, events []string) (out map[string][]string, missing string) {
	out = map[string][]string{}
	found := map[string]bool{}
	for _, t := range types {
		var wanted, undetermined []string
		for _, recorded := range t.Events {
			current := decodedType(t, recorded)
			if i := slices.Index(events, cmp.Or(current, recorded)); i >= 0 {
				found[events[i]] = true
				wanted = append(wanted, recorded)
			} else if current == "" {
				undetermined = append(undetermined, recorded)
			}
		}

		if len(wanted) > 0 {
			out[t.Log()] = slices.Concat(out[t.Log()], wanted, undetermined)
		}
	}

	for _, name := range events {
		if !found[name] {
			return nil, name + ", " + explainMissing(types, name)
		}
	}

	return out, ""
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
func decodedType(t *aggregates.Type, recorded string) string {
	body, err := t.Codec.DecodeEvent(&event.Envelope{
		Aggregate:   t.Name,
		Stream:      "s",
		Version:     1,
		Type:        recorded,
		ContentType: schemas.ContentTypeProtobuf,
		Time:        time.Unix(0, 0),
	})
	m, ok := body.(proto.Message)
	if err != nil || !ok {
		return ""
	}

	return schemas.Name(m)
}
