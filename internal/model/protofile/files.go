// Package protofile writes the .proto files of messages, so that programs in other languages can compile them.
package protofile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jhump/protoreflect/v2/protoprint"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Files collects the .proto files of messages, and the files that they import. The files keep their comments. Their
// options are removed, because options would need imports from other projects. Files is not safe for concurrent use.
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

// isOptions reports whether a file defines options, such as validation rules, which readers do not need.
func isOptions(path string) bool {
	return strings.HasPrefix(path, "buf/validate/") || path == "cqrsflow/v1/options.proto"
}

// Add adds the file of a message and its imports, and returns the file's path.
func (f *Files) Add(m protoreflect.MessageDescriptor) string {
	f.addFile(m.ParentFile())
	return m.ParentFile().Path()
}

// addFile adds a file and its imports. Files of google/protobuf are only kept to resolve imports, and files that
// define options are skipped.
func (f *Files) addFile(descriptor protoreflect.FileDescriptor) {
	if isCommon(descriptor.Path()) {
		f.common[descriptor.Path()] = descriptor
	}

	if _, added := f.byPath[descriptor.Path()]; added || isCommon(descriptor.Path()) || isOptions(descriptor.Path()) {
		return
	}

	file := protodesc.ToFileDescriptorProto(descriptor)
	f.byPath[descriptor.Path()] = file
	for i := range descriptor.Imports().Len() {
		f.addFile(descriptor.Imports().Get(i).FileDescriptor)
	}

	file.Options = nil
	file.Dependency = slices.DeleteFunc(file.Dependency, isOptions)
	file.SourceCodeInfo = &descriptorpb.SourceCodeInfo{}
	for i, m := range file.MessageType {
		f.prepareMessage(file, m, file.GetPackage(), []int32{fileMessageField, int32(i)})
	}

	for i, e := range file.EnumType {
		f.prepareEnum(file, e, file.GetPackage(), []int32{fileEnumField, int32(i)})
	}
}

// prepareMessage removes the options of a message and adds its comments. path locates the message in the file, as
// SourceCodeInfo.Location defines it.
func (f *Files) prepareMessage(
	file *descriptorpb.FileDescriptorProto,
	message *descriptorpb.DescriptorProto,
	scope string,
	path []int32,
) {
	name := scope + "." + message.GetName()
	f.addComment(file, name, path)
	if !message.GetOptions().GetMapEntry() {
		message.Options = nil
	}

	for i, field := range message.Field {
		field.Options = nil
		f.addComment(file, name+"."+field.GetName(), append(slices.Clone(path), messageFieldField, int32(i)))
	}

	for _, oneof := range message.OneofDecl {
		oneof.Options = nil
	}

	for i, nested := range message.NestedType {
		f.prepareMessage(file, nested, name, append(slices.Clone(path), messageNestedField, int32(i)))
	}

	for i, e := range message.EnumType {
		f.prepareEnum(file, e, name, append(slices.Clone(path), messageEnumField, int32(i)))
	}
}

// prepareEnum is like prepareMessage, for an enum.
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

// addComment attaches the comment of the named declaration, if it has one. A location must have a Span, but there is no
// source text, so the span is zero.
func (f *Files) addComment(file *descriptorpb.FileDescriptorProto, name string, path []int32) {
	if text := f.comments[name]; text != "" {
		file.SourceCodeInfo.Location = append(file.SourceCodeInfo.Location, &descriptorpb.SourceCodeInfo_Location{
			Path: path, Span: []int32{0, 0, 0}, LeadingComments: new(" " + text + "\n"),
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
