//go:build integration || full

package results

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/plancheck"
)

func TestPersonalNumbersAreNotMeasured(t *testing.T) {
	var schema descriptorpb.FileDescriptorProto
	require.NoError(t, prototext.Unmarshal([]byte(`
		name: "hired.proto"
		message_type {
			name: "Hired"
			field { name: "hours" number: 1 type: TYPE_INT32 }
			field { name: "salary" number: 2 type: TYPE_INT32 options { [cqrsflow.v1.personal] {} } }
		}`), &schema))
	file, err := protodesc.NewFile(&schema, nil)
	require.NoError(t, err)
	hired := dynamicpb.NewMessage(file.Messages().Get(0))
	require.NoError(t, prototext.Unmarshal([]byte(`hours: 40 salary: 5000`), hired))

	stored := map[string]string{}
	forEachNumber(hired, "", func(field, number string) { stored[field] = number })
	assert.Equal(t, map[string]string{"hours": "40"}, stored)
	assert.Equal(t, []string{"hours"}, plancheck.NumericFields(hired.Descriptor()))
}
