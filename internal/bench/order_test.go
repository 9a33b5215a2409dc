package bench

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"

	shopv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/bench/order/v1"
)

// The benchmarks' commands have the fields and rules of the sample shop's. Otherwise their figures would say little about
// real aggregates.
func TestOrdersAreThoseOfTheSampleShop(t *testing.T) {
	for _, pair := range [][2]proto.Message{{&shopv1.PlaceOrder{}, &orderv1.PlaceOrder{}}, {&shopv1.Line{}, &orderv1.Line{}}, {&shopv1.PayOrder{}, &orderv1.PayOrder{}}} {
		var schemas [2]string
		for i, m := range pair {
			schemas[i] = prototext.Format(protodesc.ToDescriptorProto(m.ProtoReflect().Descriptor()))
		}
		if diff := cmp.Diff(schemas[0], strings.ReplaceAll(schemas[1], ".cqrsflow.bench.order.v1.", ".order.v1.")); diff != "" {
			t.Errorf("the sample shop's schema (-) and the benchmarks' (+) differ:\n%s", diff)
		}
	}
}
