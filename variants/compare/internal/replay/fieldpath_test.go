package replay

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

func TestClearFieldPath(t *testing.T) {
	placed := &orderv1.OrderPlaced{}
	for name, tc := range map[string]struct {
		typ                 proto.Message
		path, before, after string
	}{
		"a scalar":     {placed, "notes", `{"customer":"ann","notes":"x"}`, `{"customer":"ann"}`},
		"a JSON name":  {placed, "placedAt", `{"placedAt":"1997-01-01T00:00:00Z"}`, `{}`},
		"a whole list": {placed, "OrderPlaced.lines", `{"lines":[{"sku":"a"}]}`, `{}`},
		"a nested field": {
			placed, "order.v1.OrderPlaced.total.amount",
			`{"total":{"amount":"1","currency":"USD"}}`, `{"total":{"currency":"USD"}}`,
		},
		"the only field of a nested message": {placed, "total.amount", `{"total":{"amount":"1"}}`, `{}`},
		"an absent message":                  {placed, "total.amount", `{}`, `{}`},
		"each element of a list, which keeps its length": {
			placed, "lines.name",
			`{"lines":[{"sku":"a","name":"x"},{"name":"y"}]}`, `{"lines":[{"sku":"a"},{}]}`,
		},
		"each value of a map, in a oneof that keeps its alternative": {
			&structpb.Struct{}, "fields.list_value.values",
			`{"a":[1],"b":[2],"c":3}`, `{"a":[],"b":[],"c":3}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := tc.typ.ProtoReflect().New()
			require.NoError(t, protojson.Unmarshal([]byte(tc.before), got.Interface()))
			path, unresolved := resolvePath(got.Descriptor(), tc.path)
			require.Zero(t, unresolved)

			path.clear(got)
			text, err := protojson.Marshal(got.Interface())
			require.NoError(t, err)
			assert.JSONEq(t, tc.after, string(text))
		})
	}
}
