package decider

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// checkSchemas verifies that the schemas of the commands, the events, the state and the view declare everything that
// their messages can contain.
//
// Several checks read only these schemas: the comparison with earlier releases, and the searches for unknown, personal
// and prepared fields. They would all miss the content of a google.protobuf.Any or of an extension. An older release
// would then, for example, drop a new field of that content without an error.
func (d *definition) checkSchemas() {
	visited := map[protoreflect.FullName]bool{}
	d.checkSchema(d.state.ProtoReflect().Descriptor(), visited)
	d.checkSchema(d.typ.Funcs.Viewed.ProtoReflect().Descriptor(), visited)
	for _, name := range slices.Sorted(maps.Keys(d.typ.Messages)) {
		d.checkSchema(d.typ.Messages[name].Descriptor(), visited)
	}
}

const (
	anyName = "google.protobuf.Any"
	// undeclaredContent explains why an Any and an extension are mistakes.
	undeclaredContent = "whose content cqrsflow can neither compare between releases nor search for personal data"
)

// checkSchema implements checkSchemas for one message type, and for the types that it contains.
func (d *definition) checkSchema(message protoreflect.MessageDescriptor, visited map[protoreflect.FullName]bool) {
	if visited[message.FullName()] {
		return
	}

	visited[message.FullName()] = true
	if message.FullName() == anyName {
		d.addMistake("it uses the message %s, %s: declare a message with a oneof instead", anyName, undeclaredContent)
	}
	if message.ExtensionRanges().Len() > 0 {
		d.addMistake("the message %s permits extensions, %s: declare them as fields instead",
			message.FullName(), undeclaredContent)
	}

	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		content := field.Message()
		if field.IsMap() {
			content = field.MapValue().Message()
		}

		switch {
		case content == nil:
		case content.FullName() == anyName:
			d.addMistake("the field %s contains a %s, %s: use a oneof of the possible types instead",
				field.FullName(), anyName, undeclaredContent)
		default:
			d.checkSchema(content, visited)
		}
	}
}
