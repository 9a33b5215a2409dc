package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/testkit/prototest"
)

// commandWithRule returns a command with a nested message whose field has a rule in CEL.
func commandWithRule(t *testing.T, expression string) proto.Message {
	t.Helper()
	return compileCommand(t, `message Command { repeated Line lines = 1; }
		message Line { int64 n = 1 [(buf.validate.field).cel = {id: "rule", expression: "`+expression+`"}]; }`)
}

// compileCommand compiles the definitions of messages, and returns an empty message of the type Command.
func compileCommand(t *testing.T, definitions string) proto.Message {
	t.Helper()
	source := `syntax = "proto3"; import "buf/validate/validate.proto"; ` + definitions
	return dynamicpb.NewMessage(prototest.Messages(t, source).ByName("Command"))
}

func TestCheckRules(t *testing.T) {
	t.Run("a rule that the empty message violates", func(t *testing.T) {
		require.NoError(t, codec.CheckRules(commandWithRule(t, "this > 0")))
	})
	t.Run("a rule that does not compile", func(t *testing.T) {
		require.ErrorContains(t, codec.CheckRules(commandWithRule(t, "unknown > 0")), "do not compile")
	})
}

func TestIsRequired(t *testing.T) {
	for _, c := range []struct {
		fieldType, rules string
		want             bool
	}{
		{"string", `required: true`, true},
		{"string", `string: {min_len: 1}`, true},
		{"string", `string: {len: 3}`, true},
		{"string", `string: {email: true}`, true},
		{"string", `string: {pattern: "^[a-z]+$"}`, true},
		{"string", `string: {in: ["a", "b"]}`, true},
		{"int32", `int32: {gt: 0}`, true},
		{"uint64", `uint64: {gte: 1}`, true},
		{"double", `double: {lt: 0}`, true},
		{"bool", `bool: {const: true}`, true},
		{"Color", `enum: {not_in: [0]}`, true},
		{"repeated string", `repeated: {min_items: 1}`, true},
		{"map<string, string>", `map: {min_pairs: 1}`, true},
		{"Part", `required: true`, true},
		{"int64", `cel: {id: "odd", expression: "this % 2 == 1"}`, true},
		{"int64", `cel: {id: "divides", expression: "100 % this == 0"}`, true},

		{"string", `string: {max_len: 3}`, false},
		{"string", `string: {pattern: "^[a-z]*$"}`, false},
		{"string", `string: {min_len: 1}, ignore: IGNORE_IF_ZERO_VALUE`, false},
		{"optional string", `string: {min_len: 1}`, false},
		{"int32", `int32: {gte: 0}`, false},
		{"repeated string", `repeated: {items: {string: {min_len: 1}}}`, false},
		{"Part", `cel: {id: "named", expression: "this.name != ''"}`, false},
	} {
		t.Run(c.fieldType+" "+c.rules, func(t *testing.T) {
			// The empty message also violates the rules of the message and of another field.
			command := compileCommand(t, `enum Color { COLOR_UNSPECIFIED = 0; } message Part { string name = 1; }
				message Command {
					option (buf.validate.message).cel = {id: "other", expression: "this.other != ''"};
					string other = 1 [(buf.validate.field).required = true];
					`+c.fieldType+` field = 2 [(buf.validate.field) = {`+c.rules+`}];
				}`)

			require.Equal(t, c.want, codec.IsRequired(command.ProtoReflect().Descriptor().Fields().ByName("field")))
		})
	}
}
