package tables

import (
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// The row of an event has the fields of the event, and these. Their numbers are the highest that protobuf has.
const (
	aggregateNumber = protowire.MaxValidNumber - iota
	streamNumber
	versionNumber
	timeNumber
	recordedTimeNumber
)

// eventRowOf returns the descriptor of the rows of a table of events. With it, filters, columns, JSON and the API's
// documents need no special case for these tables.
func eventRowOf(
	table string, event protoreflect.MessageDescriptor, hasAggregate bool,
) (protoreflect.MessageDescriptor, error) {
	const rowName = "Row"
	protoPackage := "cqrsflow.table." + table
	source := protodesc.ToDescriptorProto(event)
	row := &descriptorpb.DescriptorProto{Name: new(rowName), OneofDecl: source.OneofDecl, Options: source.Options}
	row.Field = append(envelopeFields(event, hasAggregate), source.Field...)

	// The type of a map's entries must be declared in the message that has the map.
	for i, field := range source.Field {
		if schema := event.Fields().Get(i); schema.IsMap() {
			row.NestedType = append(row.NestedType, protodesc.ToDescriptorProto(schema.Message()))
			field.TypeName = new("." + protoPackage + "." + rowName + "." + string(schema.Message().Name()))
		}
	}

	// The event's file supplies the syntax, the options and the imports.
	original := protodesc.ToFileDescriptorProto(event.ParentFile())
	imports := append(original.Dependency, original.GetName(), timestamppb.File_google_protobuf_timestamp_proto.Path())
	slices.Sort(imports)
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("cqrsflow/table/" + table + ".proto"), Package: &protoPackage,
		Syntax: original.Syntax, Edition: original.Edition, Options: original.Options,
		Dependency: slices.Compact(imports), MessageType: []*descriptorpb.DescriptorProto{row},
	}, protoregistry.GlobalFiles)
	if err != nil {
		return nil, err
	}

	return file.Messages().Get(0), nil
}

// envelopeFields returns the fields that say where and when an event has happened.
func envelopeFields(event protoreflect.MessageDescriptor, hasAggregate bool) []*descriptorpb.FieldDescriptorProto {
	newField := func(
		name string, number protowire.Number, typ descriptorpb.FieldDescriptorProto_Type,
	) *descriptorpb.FieldDescriptorProto {
		for event.Fields().ByName(protoreflect.Name(name)) != nil ||
			event.Oneofs().ByName(protoreflect.Name(name)) != nil {
			name = "event_" + name
		}

		label := descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL
		return &descriptorpb.FieldDescriptorProto{Name: &name, Number: new(int32(number)), Type: &typ, Label: &label}
	}
	newTime := func(name string, number protowire.Number) *descriptorpb.FieldDescriptorProto {
		field := newField(name, number, descriptorpb.FieldDescriptorProto_TYPE_MESSAGE)
		field.TypeName = new(".google.protobuf.Timestamp")
		return field
	}

	version := newField("version", versionNumber, descriptorpb.FieldDescriptorProto_TYPE_INT64)
	version.Options = &descriptorpb.FieldOptions{Jstype: descriptorpb.FieldOptions_JS_NUMBER.Enum()}
	fields := []*descriptorpb.FieldDescriptorProto{
		newField("stream", streamNumber, descriptorpb.FieldDescriptorProto_TYPE_STRING), version,
		newTime("time", timeNumber), newTime("recorded_time", recordedTimeNumber),
	}
	if hasAggregate {
		fields = slices.Insert(fields, 0,
			newField("aggregate", aggregateNumber, descriptorpb.FieldDescriptorProto_TYPE_STRING))
	}

	return fields
}
