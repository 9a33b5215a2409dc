// Package prototest compiles the schemas that tests contain as text.
package prototest

import (
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Messages compiles a .proto file, and returns its top-level messages. The file can import those files whose generated
// code is linked into the test.
func Messages(t testing.TB, source string) protoreflect.MessageDescriptors {
	t.Helper()
	const name = "t.proto"
	resolve := func(path string) (protocompile.SearchResult, error) {
		if path == name {
			return protocompile.SearchResult{Source: strings.NewReader(source)}, nil
		}

		file, err := protoregistry.GlobalFiles.FindFileByPath(path)
		return protocompile.SearchResult{Desc: file}, err
	}
	compiler := protocompile.Compiler{Resolver: protocompile.ResolverFunc(resolve)}
	compiled, err := compiler.Compile(t.Context(), name)
	require.NoError(t, err)

	// Encoding and decoding gives the options the Go types that they have in generated code.
	encoded, err := proto.Marshal(protodesc.ToFileDescriptorProto(compiled[0]))
	require.NoError(t, err)
	var decoded descriptorpb.FileDescriptorProto
	require.NoError(t, proto.Unmarshal(encoded, &decoded))

	file, err := protodesc.NewFile(&decoded, protoregistry.GlobalFiles)
	require.NoError(t, err)
	return file.Messages()
}
