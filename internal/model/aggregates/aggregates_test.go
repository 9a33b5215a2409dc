package aggregates_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// Old events are upcast before they are folded.
func TestOldEventIsFolded(t *testing.T) {
	typ := shoptest.Order
	old, err := protoregistry.GlobalTypes.FindMessageByName("order.v1.OrderAnnotated")
	if err != nil {
		t.Fatal(err)
	}

	m := old.New()
	m.Set(m.Descriptor().Fields().ByName("text"), protoreflect.ValueOfString("call first"))
	data, err := proto.Marshal(m.Interface())
	if err != nil {
		t.Fatal(err)
	}

	next, err := typ.Extend(typ.EmptySnapshot(), &event.Envelope{
		Aggregate:   "order",
		Stream:      "s",
		Version:     1,
		Type:        "order.v1.OrderAnnotated",
		ContentType: "application/protobuf",
		Data:        data,
		Time:        time.Date(1997, 1, 1, 0, 0, 0, 0, time.UTC),
	})
	if err != nil {
		t.Fatal(err)
	}

	json, err := typ.Codec.JSON(next.State)
	if want := `{"notes":[{"text":"call first","notedAt":"1997-01-01T00:00:00Z"}]}`; err != nil ||
		string(json) != want {
		t.Errorf("the state is %s, %v; want %s", json, err, want)
	}
}
