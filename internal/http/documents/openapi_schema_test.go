package documents

import (
	"testing"

	"buf.build/gen/go/bufbuild/protovalidate/protocolbuffers/go/buf/validate"
	"github.com/danielgtaylor/huma/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
)

func TestBoundsOfIntegers(t *testing.T) {
	for text, want := range map[string]huma.Schema{
		"int32: {gt: 0, lte: 10}": {Minimum: new(1.0), Maximum: new(10.0)},
		"int64: {gte: 0, lt: 10}": {Minimum: new(0.0), Maximum: new(9.0)},
		"required: true":          {},
	} {
		t.Run(text, func(t *testing.T) {
			var rules validate.FieldRules
			require.NoError(t, prototext.Unmarshal([]byte(text), &rules))

			var got huma.Schema
			addConstraints(&got, &rules)

			require.Equal(t, want, got)
		})
	}
}
