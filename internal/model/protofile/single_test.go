package protofile

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	experimentv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/experiment/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The file starts with the message, because a schema ID refers to the first message. The file must be complete, and
// must not depend on unrelated messages of the same source file.
func TestSingle(t *testing.T) {
	for _, c := range []struct {
		m    proto.Message
		want string
	}{
		{&cqrsflowv1.EventRef{}, `syntax = "proto3";
package cqrsflow.v1;
message EventRef {
  string type = 1;
  int64 sequence = 2;
  string aggregate = 3;
  string stream = 4;
}
`},
		{&orderv1.LineAdded{}, `syntax = "proto3";
package order.v1;
import "google/protobuf/timestamp.proto";
message LineAdded {
  LineItem line = 1;
  cqrsflow_type_v1_Money order_total = 2;
  google.protobuf.Timestamp added_at = 3;
}
message cqrsflow_type_v1_Money {
  string amount = 1;
  string currency = 2;
}
message LineItem {
  string sku = 1;
  string name = 2;
  int32 quantity = 3;
  cqrsflow_type_v1_Money total = 4;
}
`},
	} {
		if got, err := Single(c.m.ProtoReflect().Descriptor()); err != nil || got != c.want {
			t.Errorf("got the error %v and this unexpected file:\n%s", err, got)
		}
	}

	// Nested types, enums and imports of the same package.
	for _, m := range []proto.Message{&cqrsflowv1.Outcome{}, &experimentv1.ExperimentDefined{}, &orderv1.PlaceOrder{}} {
		if got, err := Single(m.ProtoReflect().Descriptor()); err != nil || got == "" {
			t.Errorf("%T: %v\n%s", m, err, got)
		}
	}
}

func TestOptionsAreNotImported(t *testing.T) {
	files := New(nil)
	path := files.Add((&freightv1.Book{}).ProtoReflect().Descriptor())
	texts, err := files.Texts()
	if err != nil || len(texts) != 1 || strings.Contains(texts[path], "cqrsflow") {
		t.Errorf("got %q, %v; want one file without the options of cqrsflow", texts, err)
	}
}
