package registry

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protoComparison checks that a reader's message understands the fields of a writer's message. Protobuf itself would
// silently ignore or misread a field whose type or number has changed.
type protoComparison struct {
	writer, reader *protoSchema
	// isPublishing is true if the application is the writer. The reader must then have all fields and enum values,
	// with the same names.
	isPublishing bool
	visited      map[[2]string]bool
}

func newProtoComparison(writer, reader *protoSchema) *protoComparison {
	return &protoComparison{writer: writer, reader: reader, visited: map[[2]string]bool{}}
}

// compareTypes returns an error for the first thing that the reader would misread in a message or an enum, also in
// nested types.
func (c *protoComparison) compareTypes(writerName, readerName string) error {
	pair := [2]string{writerName, readerName}
	if c.visited[pair] {
		return nil
	}

	c.visited[pair] = true
	writer, reader := c.writer.types[writerName], c.reader.types[readerName]
	isDefined := writer != nil && reader != nil
	switch {
	case writerName != readerName && (isWellKnown(writerName) || isWellKnown(readerName)):
		return fmt.Errorf("the writer's type %s is not the reader's type %s", writerName, readerName)
	case !isDefined && writerName == readerName && isBuiltIn(writerName):
		return nil
	case writer == nil:
		return fmt.Errorf("the writer's schema and its references do not define the type %s", writerName)
	case reader == nil:
		return fmt.Errorf("the reader's schema and its references do not define the type %s", readerName)
	case writer.enum != nil && reader.enum != nil:
		return c.compareEnums(writer, reader)
	case writer.message != nil && reader.message != nil && writer.isMapEntry() == reader.isMapEntry():
		return c.compareMessages(writer, reader)
	default:
		return fmt.Errorf("the writer's type %s is another kind of type than %s", writerName, readerName)
	}
}

// isWellKnown reports whether the name of a type defines its meaning. A Timestamp has the same fields as a Duration.
func isWellKnown(name string) bool { return strings.HasPrefix(name, "google.protobuf.") }

// isBuiltIn reports whether Confluent's clients know a type, and therefore do not register its file.
func isBuiltIn(name string) bool {
	return strings.HasPrefix(name, "google.") || strings.HasPrefix(name, "confluent.")
}

// member is a field or an enum value.
type member interface {
	GetName() string
	GetNumber() int32
}

// compareMembers compares the names and numbers of the fields of two messages, or of the values of two enums.
func compareMembers[M member](c *protoComparison, writer, reader *protoType, written, read []M) error {
	// If both a type and its member have other names, nothing shows that they have the same meaning.
	isTypeRenamed := protoreflect.FullName(writer.name).Name() != protoreflect.FullName(reader.name).Name()
	for _, w := range written {
		namesake := indexByName(read, w.GetName())
		counterpart := indexByNumber(read, w.GetNumber())
		isReplaced := func(r M) bool {
			return r.GetNumber() == w.GetNumber() && (writer.reserves(r.GetName()) || reader.reserves(w.GetName()))
		}
		switch {
		case namesake >= 0 && read[namesake].GetNumber() != w.GetNumber():
			return renumberingError(reader, read[namesake], w)
		case c.isPublishing && (namesake < 0 || read[namesake].GetName() != w.GetName()):
			return fmt.Errorf("%s.%s is missing", writer.name, w.GetName())
		case namesake < 0 && slices.ContainsFunc(read, isReplaced):
			return fmt.Errorf("the number %d of %s has another meaning in the writer's %s, because one schema "+
				"reserves the name that the other uses", w.GetNumber(), reader.name, w.GetName())
		case counterpart >= 0 && namesake < 0 && isTypeRenamed:
			return fmt.Errorf("%s.%s would be read from the writer's %s.%s",
				reader.name, read[counterpart].GetName(), writer.name, w.GetName())
		}
	}

	return nil
}

func renumberingError(reader *protoType, read, written member) error {
	return fmt.Errorf("%s.%s has the number %d, but the writer gives it the number %d",
		reader.name, read.GetName(), read.GetNumber(), written.GetNumber())
}

func indexByNumber[M member](members []M, number int32) int {
	return slices.IndexFunc(members, func(m M) bool { return m.GetNumber() == number })
}

// indexByName prefers the exact name, but also regards payer_id and payerId as the same name.
func indexByName[M member](members []M, name string) int {
	if i := slices.IndexFunc(members, func(m M) bool { return m.GetName() == name }); i >= 0 {
		return i
	}

	letters := lettersOf(name)
	return slices.IndexFunc(members, func(m M) bool { return lettersOf(m.GetName()) == letters })
}

func lettersOf(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// compareEnums also finds the renumbered values whose names differ in a prefix, such as KIND_DEBIT and DEBIT.
func (c *protoComparison) compareEnums(writer, reader *protoType) error {
	if err := compareMembers(c, writer, reader, writer.enum.Value, reader.enum.Value); err != nil {
		return err
	}

	writtenValues, readValues := valuesByShortName(writer.enum), valuesByShortName(reader.enum)
	for _, name := range slices.Sorted(maps.Keys(writtenValues)) {
		written, read := writtenValues[name], readValues[name]
		isCompared := indexByName(reader.enum.Value, written.GetName()) >= 0
		if !isCompared && read != nil && read.GetNumber() != written.GetNumber() {
			return renumberingError(reader, read, written)
		}
	}

	return nil
}

// valuesByShortName returns the values of an enum by the letters of their names: in full, without the name of the enum,
// and without the prefix that the values share.
func valuesByShortName(enum *descriptorpb.EnumDescriptorProto) map[string]*descriptorpb.EnumValueDescriptorProto {
	values := map[string]*descriptorpb.EnumValueDescriptorProto{}
	for _, prefix := range []string{sharedPrefix(enum.Value), enum.GetName(), ""} {
		for _, value := range enum.Value {
			values[strings.TrimPrefix(lettersOf(value.GetName()), lettersOf(prefix))] = value
		}
	}

	return values
}

// sharedPrefix returns the words with which the names of several values begin, such as "KIND_".
func sharedPrefix(values []*descriptorpb.EnumValueDescriptorProto) string {
	if len(values) < 2 {
		return ""
	}
	if len(values) > 2 {
		values = values[1:] // The first value often has a name of another form, such as UNKNOWN.
	}

	prefix := values[0].GetName()
	for _, value := range values {
		for !strings.HasPrefix(value.GetName(), prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}

	return prefix[:strings.LastIndexByte(prefix, '_')+1]
}

// fieldPair is a field of a writer, and the reader's field with the same number.
type fieldPair struct {
	written, read *descriptorpb.FieldDescriptorProto
}

func (c *protoComparison) compareMessages(writer, reader *protoType) error {
	if err := compareMembers(c, writer, reader, writer.message.Field, reader.message.Field); err != nil {
		return err
	}

	var pairs []fieldPair
	for _, read := range reader.message.Field {
		i := indexByNumber(writer.message.Field, read.GetNumber())
		if i < 0 && read.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REQUIRED {
			return fmt.Errorf("the writer lacks the required field %s.%s", reader.name, read.GetName())
		}
		if i < 0 {
			continue
		}

		pair := fieldPair{written: writer.message.Field[i], read: read}
		if err := c.compareFields(writer, reader, pair); err != nil {
			return fmt.Errorf("the field %s.%s: %w", reader.name, read.GetName(), err)
		}

		pairs = append(pairs, pair)
	}

	if err := compareOneofs(reader, pairs); err != nil {
		return err
	}

	return c.comparePresence(writer, reader, pairs)
}

// comparePresence returns an error if the writer omits a zero value that the reader would take for an unset field.
func (c *protoComparison) comparePresence(writer, reader *protoType, pairs []fieldPair) error {
	if reader.isMapEntry() {
		return nil
	}

	for _, pair := range pairs {
		// One of the schemas can lack a built-in type.
		fieldType := cmp.Or(
			c.writer.types[c.writer.typeName(writer, pair.written)],
			c.reader.types[c.reader.typeName(reader, pair.read)],
		)
		isMessage := fieldType != nil && fieldType.message != nil
		if !isMessage && !isRepeated(pair.read) && !writer.hasPresence(pair.written) && reader.hasPresence(pair.read) {
			return fmt.Errorf("the field %s.%s can be unset, but the writer omits its zero value, which would arrive "+
				"as unset; make the field optional in both schemas or in neither", reader.name, pair.read.GetName())
		}
	}

	return nil
}

// widerTypes contains the type that can also read all values of each type.
var widerTypes = map[string]string{"int32": "int64", "uint32": "uint64", "sint32": "sint64"}

func (c *protoComparison) compareFields(writer, reader *protoType, pair fieldPair) error {
	written, read := encodingOf(pair.written), encodingOf(pair.read)
	if isRepeated(pair.written) != isRepeated(pair.read) || (read != written && read != widerTypes[written]) {
		return fmt.Errorf("it has another type in the writer's schema: %s", describeType(pair.written))
	}

	writerType, readerType := c.writer.typeName(writer, pair.written), c.reader.typeName(reader, pair.read)
	if readerType != "" {
		if err := c.compareTypes(writerType, readerType); err != nil {
			return err
		}

		fieldType := cmp.Or(c.writer.types[writerType], c.reader.types[readerType])
		if writer.isDelimited(pair.written, fieldType) != reader.isDelimited(pair.read, fieldType) {
			return errors.New("it has features.message_encoding = DELIMITED in only one of the schemas")
		}
	}

	// A writer omits a field that has its default value.
	writtenDefault := defaultOf(pair.written, c.writer.types[writerType])
	readDefault := defaultOf(pair.read, c.reader.types[readerType])
	if writtenDefault != readDefault {
		return fmt.Errorf("it has the default %q, but the writer's field has the default %.100q",
			readDefault, writtenDefault)
	}

	return nil
}

// encodingOf returns the name of a scalar type, "group", or "named" for a message or an enum.
func encodingOf(field *descriptorpb.FieldDescriptorProto) string {
	if field.GetTypeName() != "" && field.GetType() != descriptorpb.FieldDescriptorProto_TYPE_GROUP {
		return "named"
	}

	return protoreflect.Kind(field.GetType()).String()
}

func isRepeated(field *descriptorpb.FieldDescriptorProto) bool {
	return field.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED
}

func describeType(field *descriptorpb.FieldDescriptorProto) string {
	name := strings.TrimPrefix(field.GetTypeName(), ".")
	if name == "" {
		name = encodingOf(field)
	}
	if isRepeated(field) {
		return "repeated " + name
	}

	return name
}

// defaultOf returns the value of an absent field as text, or "" for the zero value. An enum value is given by number.
func defaultOf(field *descriptorpb.FieldDescriptorProto, fieldType *protoType) string {
	value := declaredDefault(field)
	if fieldType != nil && len(fieldType.enum.GetValue()) > 0 && !isRepeated(field) {
		values := fieldType.enum.Value
		chosen := max(indexByName(values, value), 0) // The first value is the default unless the field names another.
		value = strconv.Itoa(int(values[chosen].GetNumber()))
	}

	isText := encodingOf(field) == "string" || encodingOf(field) == "bytes"
	if !isText && (value == "0" || value == "false") {
		return ""
	}

	return value
}

// compareOneofs returns an error if the writer can set two fields of a reader's oneof, which would keep only one.
func compareOneofs(reader *protoType, pairs []fieldPair) error {
	for i, first := range pairs {
		for _, second := range pairs[i+1:] {
			if excludeEachOther(first.read, second.read) && !excludeEachOther(first.written, second.written) {
				return fmt.Errorf("the fields %s and %s of %s are in a oneof, but the writer can set both",
					first.read.GetName(), second.read.GetName(), reader.name)
			}
		}
	}

	return nil
}

func excludeEachOther(a, b *descriptorpb.FieldDescriptorProto) bool {
	return a.OneofIndex != nil && b.OneofIndex != nil && a.GetOneofIndex() == b.GetOneofIndex()
}
