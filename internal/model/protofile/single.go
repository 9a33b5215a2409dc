package protofile

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Single returns a self-contained .proto file without comments. The file contains the message, followed by the types
// that the message uses. Changes to unrelated types therefore do not change the file. It imports only google/protobuf.
// Types of other packages are copied into the file, under names such as shop_type_v1_Money.
func Single(message protoreflect.MessageDescriptor) (string, error) {
	collector := typeCollector{
		file:   message.ParentFile(),
		common: map[string]protoreflect.FileDescriptor{},
		names:  map[protoreflect.FullName]string{},
	}
	collector.add(message)
	// The requested message is at index 0, and stays first.
	slices.SortFunc(collector.types[1:], func(a, b protoreflect.Descriptor) int {
		return strings.Compare(string(a.FullName()), string(b.FullName()))
	})

	original := protodesc.ToFileDescriptorProto(collector.file)
	file := &descriptorpb.FileDescriptorProto{
		Name:       original.Name,
		Package:    original.Package,
		Syntax:     original.Syntax,
		Edition:    original.Edition,
		Dependency: slices.Sorted(maps.Keys(collector.common)),
	}
	files := Files{byPath: map[string]*descriptorpb.FileDescriptorProto{file.GetName(): file}, common: collector.common}
	for _, d := range collector.types {
		switch d := d.(type) {
		case protoreflect.MessageDescriptor:
			copied := protodesc.ToDescriptorProto(d)
			files.prepareMessage(file, copied, "", nil)
			copied.Name = new(collector.names[d.FullName()])
			collector.rename(copied)
			file.MessageType = append(file.MessageType, copied)
		case protoreflect.EnumDescriptor:
			copied := protodesc.ToEnumDescriptorProto(d)
			files.prepareEnum(file, copied, "", nil)
			copied.Name = new(collector.names[d.FullName()])
			file.EnumType = append(file.EnumType, copied)
		}
	}

	texts, err := files.Texts()
	return texts[file.GetName()], err
}

// typeCollector collects the types that a message needs.
type typeCollector struct {
	file protoreflect.FileDescriptor
	// types are the top-level messages and enums. names are their new names.
	types []protoreflect.Descriptor
	names map[protoreflect.FullName]string
	// common contains the files of google/protobuf.
	common map[string]protoreflect.FileDescriptor
}

// add collects a message or an enum, and all the types that it uses.
func (c *typeCollector) add(d protoreflect.Descriptor) {
	d = outermost(d) // a nested type is copied with its enclosing type
	file := d.ParentFile()
	if isCommon(file.Path()) {
		c.common[file.Path()] = file
		return
	}

	if _, added := c.names[d.FullName()]; added {
		return
	}

	c.names[d.FullName()] = string(d.Name())
	if file.Package() != c.file.Package() {
		c.names[d.FullName()] = strings.ReplaceAll(string(d.FullName()), ".", "_")
	}

	c.types = append(c.types, d)
	if m, ok := d.(protoreflect.MessageDescriptor); ok {
		c.addFieldTypes(m)
	}
}

// outermost returns the top-level type that contains d, or d itself if it is not nested.
func outermost(d protoreflect.Descriptor) protoreflect.Descriptor {
	for d.Parent() != d.ParentFile() {
		d = d.Parent()
	}

	return d
}

// addFieldTypes collects the types of the fields of a message and of its nested messages.
func (c *typeCollector) addFieldTypes(m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Message() != nil {
			c.add(f.Message())
		}
		if f.Enum() != nil {
			c.add(f.Enum())
		}
	}

	for i := range m.Messages().Len() {
		c.addFieldTypes(m.Messages().Get(i))
	}
}

// rename makes the fields of m refer to the new names of their types.
func (c *typeCollector) rename(m *descriptorpb.DescriptorProto) {
	for _, f := range m.Field {
		for from, to := range c.names {
			rest, ok := strings.CutPrefix(f.GetTypeName(), "."+string(from))
			if ok && (rest == "" || rest[0] == '.') {
				newName := c.file.Package().Append(protoreflect.Name(to))
				f.TypeName = new("." + string(newName) + rest)
				break
			}
		}
	}

	for _, nested := range m.NestedType {
		c.rename(nested)
	}
}
