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

// Single returns a .proto file that has the message m first, and after it only what m uses. It imports nothing but
// google/protobuf, so it can be read alone, and it changes only if m does: types of other packages are in it, under
// names such as shop_type_v1_Money. It has no comments.
func Single(m protoreflect.MessageDescriptor) (string, error) {
	u := typeCollector{
		file:     m.ParentFile(),
		common: map[string]protoreflect.FileDescriptor{},
		names:  map[protoreflect.FullName]string{},
	}
	u.add(m)
	slices.SortFunc(u.types[1:], func(a, b protoreflect.Descriptor) int {
		return strings.Compare(string(a.FullName()), string(b.FullName()))
	})

	of := protodesc.ToFileDescriptorProto(u.file)
	p := &descriptorpb.FileDescriptorProto{
		Name:       of.Name,
		Package:    of.Package,
		Syntax:     of.Syntax,
		Edition:    of.Edition,
		Dependency: slices.Sorted(maps.Keys(u.common)),
	}
	files := Files{byPath: map[string]*descriptorpb.FileDescriptorProto{p.GetName(): p}, common: u.common}
	for _, d := range u.types {
		switch d := d.(type) {
		case protoreflect.MessageDescriptor:
			text := protodesc.ToDescriptorProto(d)
			files.prepareMessage(p, text, "", nil)
			text.Name = proto.String(u.names[d.FullName()])
			u.rename(text)
			p.MessageType = append(p.MessageType, text)
		case protoreflect.EnumDescriptor:
			text := protodesc.ToEnumDescriptorProto(d)
			files.prepareEnum(p, text, "", nil)
			text.Name = proto.String(u.names[d.FullName()])
			p.EnumType = append(p.EnumType, text)
		}
	}

	texts, err := files.Texts()
	return texts[p.GetName()], err
}

// typeCollector collects the types that a message needs.
type typeCollector struct {
	file protoreflect.FileDescriptor
	// types are messages and enums that are not inside others. names are their new names.
	types []protoreflect.Descriptor
	names map[protoreflect.FullName]string
	// common has the files of google/protobuf.
	common map[string]protoreflect.FileDescriptor
}

func (u *typeCollector) add(d protoreflect.Descriptor) {
	d = outermost(d) // a nested type comes with the one around it
	file := d.ParentFile()
	if isCommon(file.Path()) {
		u.common[file.Path()] = file
		return
	}

	if _, there := u.names[d.FullName()]; there {
		return
	}

	u.names[d.FullName()] = string(d.Name())
	if file.Package() != u.file.Package() {
		u.names[d.FullName()] = strings.ReplaceAll(string(d.FullName()), ".", "_")
	}

	u.types = append(u.types, d)
	if m, ok := d.(protoreflect.MessageDescriptor); ok {
		u.addFieldTypes(m)
	}
}

func outermost(d protoreflect.Descriptor) protoreflect.Descriptor {
	for d.Parent() != d.ParentFile() {
		d = d.Parent()
	}

	return d
}

func (u *typeCollector) addFieldTypes(m protoreflect.MessageDescriptor) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if f.Message() != nil {
			u.add(f.Message())
		}
		if f.Enum() != nil {
			u.add(f.Enum())
		}
	}

	for i := range m.Messages().Len() {
		u.addFieldTypes(m.Messages().Get(i))
	}
}

// rename corrects the names of the fields' types.
func (u *typeCollector) rename(m *descriptorpb.DescriptorProto) {
	for _, f := range m.Field {
		for from, to := range u.names {
			rest, ok := strings.CutPrefix(f.GetTypeName(), "."+string(from))
			if ok && (rest == "" || rest[0] == '.') {
				f.TypeName = proto.String("." + string(u.file.Package().Append(protoreflect.Name(to))) + rest)
				break
			}
		}
	}

	for _, nested := range m.NestedType {
		u.rename(nested)
	}
}
