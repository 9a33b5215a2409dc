package record

import (
	"bytes"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Equal events of two systems have different sources, which together with the ID must be unique in CloudEvents.
func TestSourceDiffersBetweenSystems(t *testing.T) {
	for _, c := range []struct{ source, topic, want string }{
		{"", "cqrsflow.order.events", "/cqrsflow/order"},
		{"", "shop.test.order.events", "/shop.test/order"},
		{"", "shop.test.order.outcomes", "/shop.test/order/outcomes"},
		{"https://shop.example/eu", "cqrsflow.order.events", "https://shop.example/eu/order"},
		{"https://shop.example/eu", "cqrsflow.order.outcomes", "https://shop.example/eu/order/outcomes"},
	} {
		enc := Encoder{Format: &Format{Source: c.source}}
		for range 2 { // the second time, it is remembered
			if got := enc.source(c.topic); string(got) != c.want {
				t.Errorf("%q, %s: %s, want %s", c.source, c.topic, got, c.want)
			}
		}
	}
}

func TestSchemaIDs(t *testing.T) {
	want := event.Envelope{
		Aggregate:     "order",
		Stream:        "o-1",
		Version:       4,
		Type:          "order.v1.OrderPaid",
		Time:          at,
		RecordedTime:  at,
		Partition:     3,
		CommandOffset: 99,
		ContentType:   Protobuf,
		Data:          []byte{1, 2},
	}
	format := Format{
		Schemas: map[string]Schema{
			"order.v1.OrderPaid": NewSchema("http://registry/", 258),
			OutcomeType:          NewSchema("http://registry", 7),
		},
	}
	id := []byte{0, 0, 0, 1, 2, 0}
	for _, framed := range []bool{false, true} {
		format.Framed = framed
		enc := Encoder{Format: &format}
		value, header := []byte{1, 2}, id
		if framed {
			value, header = append(bytes.Clone(id), 1, 2), nil
		}

		r := transactional(t, enc.Event(&want, "cqrsflow.order.events"))
		if !bytes.Equal(r.Value, value) || !bytes.Equal(get(r, "__value_schema_id"), header) ||
			string(get(r, "ce_dataschema")) != "http://registry/schemas/ids/258" {
			t.Errorf("framed %t: value %v, headers %v", framed, r.Value, r.Headers)
		}

		for range 2 { // a record can be read twice
			var got event.Envelope
			if err := ParseEvent(r, "order", &Names{}, &got); err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("framed %t: %s", framed, diff)
			}
		}

		o, err := ParseOutcome(transactional(t, enc.Outcome(&wire.Outcome{
			Aggregate:    "order",
			Stream:       "o-1",
			CommandID:    "id",
			Kind:         event.Accepted,
			Version:      4,
			RecordedTime: at,
		}, "cqrsflow.order.outcomes")), "order", nil)
		if err != nil || o.Version != 4 {
			t.Errorf("framed %t: %+v, %v", framed, o, err)
		}
	}

	// A type without a schema, and a body that is not protobuf.
	for _, env := range []event.Envelope{
		{Type: "order.v1.OrderShipped", ContentType: Protobuf},
		{Type: "order.v1.OrderPaid", ContentType: JSON},
	} {
		enc := Encoder{Format: &format}
		if r := enc.Event(&env, "cqrsflow.order.events"); r.Value == nil || len(r.Value) > 0 ||
			get(r, "ce_dataschema") != nil {
			t.Errorf("%+v: %v", env, r)
		}
	}
}

// Clients that use a Confluent serializer publish commands with the ID of a schema. These commands are parsed like
// commands without an ID.
func TestCommandWithASchemaID(t *testing.T) {
	for name, c := range map[string]struct {
		value []byte
		want  []byte
	}{
		"first message":  {[]byte{0, 0, 0, 0, 9, 0, 1, 2}, []byte{1, 2}},
		"third message":  {[]byte{0, 0, 0, 0, 9, 2, 4, 1, 2}, []byte{1, 2}},
		"nested message": {[]byte{0, 0, 0, 0, 9, 4, 4, 0, 1, 2}, []byte{1, 2}},
		"empty":          {[]byte{0, 0, 0, 0, 9, 0}, []byte{}},
		"no ID":          {[]byte{1, 2}, nil},
		"cut short":      {[]byte{0, 0, 0, 0, 9}, nil},
		"endless path":   {[]byte{0, 0, 0, 0, 9, 254, 255, 255, 255, 15, 1}, nil},
	} {
		var enc Encoder
		r := enc.Command(&wire.Command{
			ID:     "id-1",
			Type:   "order.v1.PayOrder",
			Stream: "o-1",
		}, "topic", 3, Framed, c.value)
		_, content, err := ParseCommand(r, "order", false, &Names{})
		if c.want == nil {
			if !errors.Is(err, event.ErrMalformed) {
				t.Errorf("%s: got %v, want ErrMalformed", name, err)
			}

			continue
		}

		if err != nil || content != Protobuf || r.Value == nil || !bytes.Equal(r.Value, c.want) {
			t.Errorf("%s: %v, %s, %v", name, r.Value, content, err)
		}
	}
}
