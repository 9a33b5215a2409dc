// Package protofile writes the .proto files of messages, so that programs in other languages can compile them.
package protofile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Files collects the .proto files of messages, and the files that they import. The files keep their comments but lose
// their options, which would need files of other projects. It is not safe for concurrent use.
type Files struct {
	comments map[string]string
	byPath   map[string]*descriptorpb.FileDescriptorProto
	// common contains the imported files of google/protobuf.
	common map[string]protoreflect.FileDescriptor
}

// Field numbers in descriptor.proto. They form the paths by which a comment refers to its declaration.
const (
	fileMessageField   = 4 // FileDescriptorProto.message_type
	fileEnumField      = 5 // FileDescriptorProto.enum_type
	messageFieldField  = 2 // DescriptorProto.field
	messageNestedField = 3 // DescriptorProto.nested_type
	messageEnumField   = 4 // DescriptorProto.enum_type
)

// New returns an empty set. comments maps the full names of messages, fields and enums to their comments.
func New(comments map[string]string) *Files {
	return &Files{
		comments: comments,
		byPath:   map[string]*descriptorpb.FileDescriptorProto{},
		common:   map[string]protoreflect.FileDescriptor{},
	}
}

// isCommon reports whether a file comes with every protobuf compiler.
func isCommon(path string) bool { return strings.HasPrefix(path, "google/protobuf/") }

// isRules reports whether a file defines validation rules, which readers do not need.
func isRules(path string) bool { return strings.HasPrefix(path, "buf/validate/") }

// Add adds the file of a message and its imports, and returns the file's path.
func (f *Files) Add(m protoreflect.MessageDescriptor) string {
	f.addFile(m.ParentFile())
	return m.ParentFile().Path()
}

func (f *Files) addFile(fd protoreflect.FileDescriptor) {
	if isCommon(fd.Path()) {
		f.common[fd.Path()] = fd
	}

	if _, added := f.byPath[fd.Path()]; added || isCommon(fd.Path()) || isRules(fd.Path()) {
		return
	}

	p := protodesc.ToFileDescriptorProto(fd)
	f.byPath[fd.Path()] = p
	for i := range fd.Imports().Len() {
		f.addFile(fd.Imports().Get(i).FileDescriptor)
	}

	p.Options = nil
	p.Dependency = slices.DeleteFunc(p.Dependency, isRules)
	p.SourceCodeInfo = &descriptorpb.SourceCodeInfo{}
	for i, m := range p.MessageType {
		f.prepareMessage(p, m, p.GetPackage(), []int32{fileMessageField, int32(i)})
	}

	for i, e := range p.EnumType {
		f.prepareEnum(p, e, p.GetPackage(), []int32{fileEnumField, int32(i)})
	}
}

// prepareMessage removes the options of a message and adds its comments. path locates the message in the file, as
// SourceCodeInfo.Location defines it.
func (f *Files) prepareMessage(
	file *descriptorpb.FileDescriptorProto,
	m *descriptorpb.DescriptorProto,
	scope string,
	path []int32,
) {
	name := scope + "." + m.GetName()
	f.addComment(file, name, path)
	if !m.GetOptions().GetMapEntry() {
		m.Options = nil
	}

	for i, field := range m.Field {
		field.Options = nil
		f.addComment(file, name+"."+field.GetName(), append(slices.Clone(path), messageFieldField, int32(i)))
	}

	for _, o := range m.OneofDecl {
		o.Options = nil
	}

	for i, nested := range m.NestedType {
		f.prepareMessage(file, nested, name, append(slices.Clone(path), messageNestedField, int32(i)))
	}

	for i, e := range m.EnumType {
		f.prepareEnum(file, e, name, append(slices.Clone(path), messageEnumField, int32(i)))
	}
}

func (f *Files) prepareEnum(
	file *descriptorpb.FileDescriptorProto,
	e *descriptorpb.EnumDescriptorProto,
	scope string,
	path []int32,
) {
	f.addComment(file, scope+"."+e.GetName(), path)
	e.Options = nil
	for _, v := range e.Value {
		v.Options = nil
	}
}

func (f *Files) addComment(file *descriptorpb.FileDescriptorProto, name string, path []int32) {
	if text := f.comments[name]; text != "" {
		file.SourceCodeInfo.Location = append(file.SourceCodeInfo.Location, &descriptorpb.SourceCodeInfo_Location{
			Path: path, Span: []int32{0, 0, 0}, LeadingComments: proto.String(" " + text + "\n"),
		})
	}
}

// Texts returns the text of the files by path.
func (f *Files) Texts() (map[string]string, error) {
	set := &descriptorpb.FileDescriptorSet{}
	for _, p := range f.byPath {
		set.File = append(set.File, p)
	}

	for _, fd := range f.common {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(fd))
	}

	files, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, fmt.Errorf("proto files: %w", err)
	}

	out := map[string]string{}
	printer := protoprint.Printer{Compact: true}
	for path := range f.byPath {
		fd, err := files.FindFileByPath(path)
		if err != nil {
			return nil, fmt.Errorf("proto file %s: %w", path, err)
		}

		out[path], err = printer.PrintProtoToString(fd)
		if err != nil {
			return nil, fmt.Errorf("proto file %s: %w", path, err)
		}
	}

	return out, nil
}
