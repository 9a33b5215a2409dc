package replay

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// ignoredFields contains the fields whose differences do not count, by the full name of their event type. It never
// changes once it is built, and is then safe for concurrent use.
type ignoredFields map[string]ignoredInEvent

// ignoredInEvent contains the ignored fields of one event type.
type ignoredInEvent struct {
	typ   protoreflect.MessageType
	paths []fieldPath
}

// newIgnoredFields finds the fields of Config.Ignore in the event types that commands can append to the log. Errors
// wrap event.ErrConfig.
func newIgnoredFields(log *aggregates.Type, names []string) (ignoredFields, error) {
	out := ignoredFields{}
	for _, name := range names {
		found := false
		for _, eventType := range log.Appended {
			typ := log.Messages[eventType]
			path, unresolved := resolvePath(typ.Descriptor(), name)
			if unresolved == 0 {
				found = true
				out[eventType] = ignoredInEvent{typ: typ, paths: append(out[eventType].paths, path)}
			}
		}

		if !found {
			return nil, fmt.Errorf(
				"%w: compare: cannot ignore %q, because no event of %s has that field; choose from %s",
				event.ErrConfig, name, log.Name, strings.Join(closestFields(log, name), ", "))
		}
	}

	return out, nil
}

// closestFields returns the valid alternatives to an unknown name: the fields of those messages that the longest part
// of the name leads to.
func closestFields(log *aggregates.Type, name string) []string {
	byUnresolved := map[int][]string{}
	for _, eventType := range log.Appended {
		message := log.Messages[eventType].Descriptor()
		prefix := string(message.Name())
		path, unresolved := resolvePath(message, name)
		for _, field := range path {
			if nested := nestedMessage(field); nested != nil {
				message = nested
				prefix += "." + string(field.Name())
			}
		}

		for i := range message.Fields().Len() {
			field := message.Fields().Get(i)
			byUnresolved[unresolved] = append(byUnresolved[unresolved], prefix+"."+string(field.Name()))
		}
	}

	if len(byUnresolved) == 0 {
		return []string{"none"}
	}

	return byUnresolved[slices.Min(slices.Collect(maps.Keys(byUnresolved)))]
}

// names returns the full names of the fields, sorted.
func (f ignoredFields) names() (out []string) {
	for eventType, ignored := range f {
		for _, path := range ignored.paths {
			out = append(out, eventType+"."+path.String())
		}
	}

	slices.Sort(out)
	return slices.Compact(out)
}

// differOnlyInThese reports whether an event type has ignored fields, and two of its encoded events are equal without
// them. It returns false if an event cannot be decoded.
func (f ignoredFields) differOnlyInThese(eventType string, a, b []byte) bool {
	ignored, ok := f[eventType]
	if !ok {
		return false
	}

	restOfA, errA := ignored.remove(a)
	restOfB, errB := ignored.remove(b)
	return errA == nil && errB == nil && bytes.Equal(restOfA, restOfB)
}

// remove returns an encoded event without the ignored fields.
func (e ignoredInEvent) remove(data []byte) ([]byte, error) {
	message := e.typ.New()
	if err := proto.Unmarshal(data, message.Interface()); err != nil {
		return nil, err
	}

	for _, path := range e.paths {
		path.clear(message)
	}

	return codec.AppendMarshal(nil, message.Interface())
}
