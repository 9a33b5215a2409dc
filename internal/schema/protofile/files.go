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

// Files collects the .proto files of messages and of what they import, without options that need files of other
// projects, but with the comments of the originals. It is not safe for concurrent use.
type Files struct {
	comments map[string]string
	byPath   map[string]*descriptorpb.FileDescriptorProto
	// common has the files of Google that they import.
	common map[string]protoreflect.FileDescriptor
}

// New returns an empty set. comments has those of messages, fields and enums, by their full names.
func New(comments map[string]string) *Files {
	return &Files{comments, map[string]*descriptorpb.FileDescriptorProto{}, map[string]protoreflect.FileDescriptor{}}
}

// isCommon files come with every compiler. isRules files have validation rules, which reading does not need.
func isCommon(path string) bool { return strings.HasPrefix(path, "google/protobuf/") }
func isRules(path string) bool  { return strings.HasPrefix(path, "buf/validate/") }

// Add adds the file of a message and what it imports, and returns its path.
func (f *Files) Add(m protoreflect.MessageDescriptor) string {
	f.addFile(m.ParentFile())
	return m.ParentFile().Path()
}

func (f *Files) addFile(fd protoreflect.FileDescriptor) {
	if isCommon(fd.Path()) {
		f.common[fd.Path()] = fd
	}

	if _, there := f.byPath[fd.Path()]; there || isCommon(fd.Path()) || isRules(fd.Path()) {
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
		f.prepareMessage(p, m, p.GetPackage(), []int32{4, int32(i)})
	}

	for i, e := range p.EnumType {
		f.prepareEnum(p, e, p.GetPackage(), []int32{5, int32(i)})
	}
}

// prepareMessage removes the options and adds the comments. path is that of a Location in descriptor.proto.
func (f *Files) prepareMessage(
	in *descriptorpb.FileDescriptorProto,
	m *descriptorpb.DescriptorProto,
	scope string,
	path []int32,
) {
	name := scope + "." + m.GetName()
	f.addComment(in, name, path)
	if !m.GetOptions().GetMapEntry() {
		m.Options = nil
	}

	for i, field := range m.Field {
		field.Options = nil
		f.addComment(in, name+"."+field.GetName(), append(slices.Clone(path), 2, int32(i)))
	}

	for _, o := range m.OneofDecl {
		o.Options = nil
	}

	for i, nested := range m.NestedType {
		f.prepareMessage(in, nested, name, append(slices.Clone(path), 3, int32(i)))
	}

	for i, e := range m.EnumType {
		f.prepareEnum(in, e, name, append(slices.Clone(path), 4, int32(i)))
	}
}

func (f *Files) prepareEnum(
	in *descriptorpb.FileDescriptorProto,
	e *descriptorpb.EnumDescriptorProto,
	scope string,
	path []int32,
) {
	f.addComment(in, scope+"."+e.GetName(), path)
	e.Options = nil
	for _, v := range e.Value {
		v.Options = nil
	}
}

func (f *Files) addComment(in *descriptorpb.FileDescriptorProto, name string, path []int32) {
	if text := f.comments[name]; text != "" {
		in.SourceCodeInfo.Location = append(in.SourceCodeInfo.Location, &descriptorpb.SourceCodeInfo_Location{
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
		if err == nil {
			out[path], err = printer.PrintProtoToString(fd)
		}
		if err != nil {
			return nil, fmt.Errorf("proto file %s: %w", path, err)
		}
	}

	return out, nil
}
