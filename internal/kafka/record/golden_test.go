package record

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

var update = flag.Bool("update", false, "write golden files")

// The encoding of every kind of record must not change, with and without a variant.
func TestGoldenRecords(t *testing.T) {
	var enc Encoder
	var b strings.Builder
	show := func(what string, r *kgo.Record) {
		fmt.Fprintf(&b, "%s\nkey %s\n", what, r.Key)
		for _, h := range r.Headers {
			fmt.Fprintf(&b, "%s: %s\n", h.Key, h.Value)
		}

		fmt.Fprintf(&b, "value %x\n\n", r.Value)
	}
	for _, variant := range []string{"", "checkout=v2"} {
		name := ""
		if variant != "" {
			name = ", variant " + variant
		}

		show("command"+name, enc.Command(&wire.Command{
			ID:              "id-1",
			Type:            "order.v1.PayOrder",
			Stream:          "o-1",
			Time:            at,
			ExpectedVersion: new(event.Version(3)),
			CausationID:     "a",
			CorrelationID:   "b",
			TraceParent:     "c",
			Variant:         variant,
			ReturnState:     true,
		}, "cqrsflow.order.commands", 3, JSON, []byte("{}")))
		show("event"+name, enc.Event(&event.Envelope{
			Aggregate:     "order",
			Stream:        "o-1",
			Version:       4,
			Type:          "order.v1.OrderPaid",
			Time:          at,
			RecordedTime:  at,
			CausationID:   "id-1",
			CorrelationID: "b",
			TraceParent:   "c",
			Principal:     "user:1",
			Variant:       variant,
			CommandOffset: 99,
			LastOfCommand: true,
			Partition:     3,
			ContentType:   Protobuf,
			Data:          []byte{1, 2},
		}, "cqrsflow.order.events"))
		show("outcome"+name, enc.Outcome(&wire.Outcome{
			Aggregate:     "order",
			Stream:        "o-1",
			CommandID:     "id-1",
			Kind:          event.Accepted,
			Version:       4,
			Events:        []event.Ref{{Type: "order.v1.OrderPaid", Version: 4}},
			Position:      event.Position{Aggregate: "order", Partition: 3, Offset: 99},
			CorrelationID: "b",
			TraceParent:   "c",
			Variant:       variant,
			RecordedTime:  at,
			Partition:     3,
			CommandOffset: 99,
			Digest:        []byte{0xd, 0xe},
		}, "cqrsflow.order.outcomes"))
	}

	const proof = "v1;key=a;user=u-1;roles=clerk;session=s-1;expires=1777636860;mac=2NWHVxkFvHTH1IWdov-nG-0fWgxMQuHodGXGcxJW1nA"
	show("command, signed", enc.Command(&wire.Command{
		ID:     "id-1",
		Type:   "order.v1.PayOrder",
		Stream: "o-1",
		Auth:   proof,
	},
		"cqrsflow.order.commands", 3, JSON, []byte("{}")))
	show("outcome, denied", enc.Outcome(&wire.Outcome{
		Aggregate:     "order",
		Stream:        "o-1",
		CommandID:     "id-1",
		Kind:          event.Denied,
		Code:          "permission_denied",
		Version:       4,
		Principal:     "user:u-1",
		RecordedTime:  at,
		Partition:     3,
		CommandOffset: 99,
	}, "cqrsflow.order.outcomes"))
	show("command, prepared, with metadata", enc.Command(&wire.Command{
		ID:       "id-1",
		Type:     "order.v1.PayOrder",
		Stream:   "o-1",
		Metadata: event.Metadata{"note": "a,b ö", "channel": "web"},
		Prepared: "0123456789abcdef",
	}, "cqrsflow.order.commands", 3, JSON, []byte("{}")))
	const path = "testdata/records.golden"
	if *update {
		if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if b.String() != string(want) {
		t.Errorf("the records have changed; want\n%s\ngot\n%s", want, b.String())
	}
}

// A value that is not an assignment, or is far too long, does not make a command malformed. The default variant decides
// it.
func TestInvalidVariantIsNotMalformed(t *testing.T) {
	for _, v := range []string{"", "v2", "=", "a=@b", strings.Repeat("x", 10_000)} {
		r := &kgo.Record{
			Key:   []byte("o-1"),
			Value: []byte("{}"),
			Headers: []kgo.RecordHeader{
				{Key: "ce_type", Value: []byte("order.v1.PayOrder")},
				{Key: "cqrs-variant", Value: []byte(v)},
			},
		}
		c, _, err := ParseCommand(r, "order", false, &Names{})
		if err != nil || !strings.HasPrefix(v, c.Variant) || len(c.Variant) > wire.MaxAssignment+1 {
			t.Errorf("%.20q: %q, %v", v, c.Variant, err)
		}

		if _, ok := wire.ParseAssignment(c.Variant); ok {
			t.Errorf("%.20q is an assignment", v)
		}
	}

	for text, want := range map[string]wire.Assignment{
		"checkout=v2":     {Experiment: "checkout", Variant: "v2"},
		"checkout=v2@ada": {Experiment: "checkout", Variant: "v2", Unit: "ada"},
	} {
		if a, ok := wire.ParseAssignment(text); !ok || a != want || a.String() != text {
			t.Error(a, ok)
		}
	}

	longest := wire.Assignment{
		Experiment: strings.Repeat("e", 128) + "/2147483647",
		Variant:    strings.Repeat("v", 41),
		Unit:       strings.Repeat("u", 128),
	}
	if a, ok := wire.ParseAssignment(longest.String()); !ok || a != longest {
		t.Errorf("%d bytes are too long", len(longest.String()))
	}
}
