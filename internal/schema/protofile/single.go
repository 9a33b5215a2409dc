package protofile

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Single returns a self-contained .proto file without comments. The file contains the message m, followed by only the
// types that m uses, so it changes only if m changes. It imports only google/protobuf. Types of other packages are
// copied into the file, under names such as shop_type_v1_Money.
func Single(m protoreflect.MessageDescriptor) (string, error) {
	c := typeCollector{
		file:   m.ParentFile(),
		common: map[string]protoreflect.FileDescriptor{},
		names:  map[protoreflect.FullName]string{},
	}
	c.add(m)
	slices.SortFunc(c.types[1:], func(a, b protoreflect.Descriptor) int {
		return strings.Compare(string(a.FullName()), string(b.FullName()))
	})

	original := protodesc.ToFileDescriptorProto(c.file)
	p := &descriptorpb.FileDescriptorProto{
		Name:       original.Name,
		Package:    original.Package,
		Syntax:     original.Syntax,
		Edition:    original.Edition,
		Dependency: slices.Sorted(maps.Keys(c.common)),
	}
	files := Files{byPath: map[string]*descriptorpb.FileDescriptorProto{p.GetName(): p}, common: c.common}
	for _, d := range c.types {
		switch d := d.(type) {
		case protoreflect.MessageDescriptor:
			copied := protodesc.ToDescriptorProto(d)
			files.prepareMessage(p, copied, "", nil)
			copied.Name = proto.String(c.names[d.FullName()])
			c.rename(copied)
			p.MessageType = append(p.MessageType, copied)
		case protoreflect.EnumDescriptor:
			copied := protodesc.ToEnumDescriptorProto(d)
			files.prepareEnum(p, copied, "", nil)
			copied.Name = proto.String(c.names[d.FullName()])
			p.EnumType = append(p.EnumType, copied)
		}
	}

	texts, err := files.Texts()
	return texts[p.GetName()], err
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

func outermost(d protoreflect.Descriptor) protoreflect.Descriptor {
	for d.Parent() != d.ParentFile() {
		d = d.Parent()
	}

	return d
}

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
				f.TypeName = proto.String("." + string(newName) + rest)
				break
			}
		}
	}

	for _, nested := range m.NestedType {
		c.rename(nested)
	}
}
