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

// checkGenerated fails if a .proto file differs from the code that was generated from it. Otherwise its new rules would
// silently not apply, and events that violate them would be in the log for ever. A file whose code is not linked is
// ignored.
func checkGenerated(name, protoPackage string, text []byte) (err error) {
	protoregistry.GlobalFiles.RangeFilesByPackage(protoreflect.FullName(protoPackage),
		func(linked protoreflect.FileDescriptor) bool {
			if !strings.HasSuffix("/"+linked.Path(), "/"+name) && !strings.HasSuffix(name, "/"+linked.Path()) {
				return true
			}

			compiler := protocompile.Compiler{
				Resolver: protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
					if path == linked.Path() {
						return protocompile.SearchResult{Source: bytes.NewReader(text)}, nil
					}

					file, err := protoregistry.GlobalFiles.FindFileByPath(path)
					return protocompile.SearchResult{Desc: file}, err
				}),
			}
			if source, failed := compiler.Compile(context.Background(), linked.Path()); failed != nil ||
				!proto.Equal(typesOf(source[0]), typesOf(linked)) {
				err = fmt.Errorf("%s has changed since its Go code was generated: run `go generate`", linked.Path())
			}

			return false
		})
	return err
}

// typesOf returns the messages and enums of a file. Encoding them makes compiled options the same as linked ones.
func typesOf(file protoreflect.FileDescriptor) *descriptorpb.FileDescriptorProto {
	all := protodesc.ToFileDescriptorProto(file)
	types := &descriptorpb.FileDescriptorProto{}
	// they have been compiled
	encoded, _ := proto.Marshal(&descriptorpb.FileDescriptorProto{MessageType: all.MessageType, EnumType: all.EnumType})
	_ = proto.Unmarshal(encoded, types)
	return types
}
