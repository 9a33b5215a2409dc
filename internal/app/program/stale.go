package program

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// checkGenerated returns an error if a .proto file differs from the code that was generated from it. Without this
// check, the file's new validation rules would silently not apply, and events that violate them would stay in the log
// forever. A file whose generated code is not linked into the binary is ignored.
func checkGenerated(name, protoPackage string, text []byte) error {
	linked := findLinked(name, protoPackage)
	if linked == nil {
		return nil
	}

	resolveImport := func(path string) (protocompile.SearchResult, error) {
		if path == linked.Path() {
			return protocompile.SearchResult{Source: bytes.NewReader(text)}, nil
		}

		file, err := protoregistry.GlobalFiles.FindFileByPath(path)
		return protocompile.SearchResult{Desc: file}, err
	}
	compiler := protocompile.Compiler{Resolver: protocompile.ResolverFunc(resolveImport)}
	compiled, err := compiler.Compile(context.Background(), linked.Path())
	if err != nil || !proto.Equal(typesOf(compiled[0]), typesOf(linked)) {
		return fmt.Errorf("%s has changed since its Go code was generated: run `go generate`", linked.Path())
	}

	return nil
}

// findLinked returns the descriptor of a .proto file from the generated code that is linked into the binary, or nil. It
// compares only the ends of the paths, because fileName and the descriptor's path may be relative to different
// directories.
func findLinked(fileName, protoPackage string) protoreflect.FileDescriptor {
	var found protoreflect.FileDescriptor
	visit := func(file protoreflect.FileDescriptor) bool {
		if strings.HasSuffix("/"+file.Path(), "/"+fileName) || strings.HasSuffix(fileName, "/"+file.Path()) {
			found = file
		}

		return found == nil
	}
	protoregistry.GlobalFiles.RangeFilesByPackage(protoreflect.FullName(protoPackage), visit)
	return found
}

// typesOf returns the messages and enums of a file, in a form that can be compared. A freshly compiled file represents
// its options differently from generated code. Encoding and decoding removes that difference.
func typesOf(file protoreflect.FileDescriptor) *descriptorpb.FileDescriptorProto {
	all := protodesc.ToFileDescriptorProto(file)
	types := &descriptorpb.FileDescriptorProto{}
	// Neither call can fail, because the descriptors have been compiled.
	encoded, _ := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: all.MessageType, EnumType: all.EnumType})
	_ = proto.Unmarshal(encoded, types)
	return types
}
