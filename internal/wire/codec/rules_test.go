package codec_test

import (
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

// commandWithRule returns a command with a nested message whose field has a rule in CEL.
func commandWithRule(t *testing.T, expression string) proto.Message {
	t.Helper()
	source := `syntax = "proto3"; import "buf/validate/validate.proto";
		message Command { repeated Line lines = 1; }
		message Line { int64 n = 1 [(buf.validate.field).cel = {id: "rule", expression: "` + expression + `"}]; }`
	linked := protocompile.ResolverFunc(func(path string) (protocompile.SearchResult, error) {
		file, err := protoregistry.GlobalFiles.FindFileByPath(path)
		return protocompile.SearchResult{Desc: file}, err
	})
	own := &protocompile.SourceResolver{
		Accessor: protocompile.SourceAccessorFromMap(map[string]string{"t.proto": source}),
	}
	compiler := protocompile.Compiler{Resolver: protocompile.CompositeResolver{own, linked}}
	files, err := compiler.Compile(t.Context(), "t.proto")
	require.NoError(t, err)

	// Encoding turns the compiler's dynamic options into the generated types that protovalidate expects.
	encoded, err := proto.Marshal(protodesc.ToFileDescriptorProto(files[0]))
	require.NoError(t, err)
	var decoded descriptorpb.FileDescriptorProto
	require.NoError(t, proto.Unmarshal(encoded, &decoded))
	file, err := protodesc.NewFile(&decoded, protoregistry.GlobalFiles)
	require.NoError(t, err)
	return dynamicpb.NewMessage(file.Messages().ByName("Command"))
}

func TestCheckRules(t *testing.T) {
	t.Run("a rule that the empty message violates", func(t *testing.T) {
		require.NoError(t, codec.CheckRules(commandWithRule(t, "this > 0")))
	})
	t.Run("a rule that does not compile", func(t *testing.T) {
		require.ErrorContains(t, codec.CheckRules(commandWithRule(t, "unknown > 0")), "do not compile")
	})
}
