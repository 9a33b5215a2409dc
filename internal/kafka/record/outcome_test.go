package record

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The hand-written encoder and decoder must agree with the generated code for any outcome.
func TestOutcomeEncodingMatchesGeneratedCode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.String()
		data := rapid.SliceOf(rapid.Byte())
		some := rapid.StringN(1, -1, -1) // empty elements are never written
		number := rapid.Int64Min(0)
		o := wire.Outcome{
			Kind:     event.Kind(rapid.IntRange(0, 5).Draw(t, "kind")),
			Code:     text.Draw(t, "code"),
			Message:  text.Draw(t, "message"),
			Version:  event.Version(number.Draw(t, "version")),
			Replayed: rapid.Bool().Draw(t, "replayed"),
			State:    data.Draw(t, "state"),
			Digest:   data.Draw(t, "digest"),
			Command:  text.Draw(t, "command"),

			DefaultVariants: wire.DefaultVariants(text.Draw(t, "default variants")),
		}
		for range rapid.IntRange(0, 3).Draw(t, "fields") {
			o.Fields = append(o.Fields, event.FieldError{Field: text.Draw(t, "field"), Message: some.Draw(t, "what")})
		}

		for range rapid.IntRange(0, 3).Draw(t, "events") {
			o.Events = append(o.Events, event.Ref{
				Type:    some.Draw(t, "type"),
				Version: event.Version(number.Draw(t, "sequence")),
			})
		}

		if rapid.Bool().Draw(t, "positioned") {
			o.Position = event.Position{Aggregate: "order", Partition: 3, Offset: number.Draw(t, "offset")}
		}
		if o.Replayed {
			o.OriginalPosition = event.Position{Aggregate: "order", Partition: 3, Offset: number.Draw(t, "original")}
		}
		if rapid.Bool().Draw(t, "stateless") {
			o.State = nil
		}
		if len(o.Digest) == 0 {
			o.Digest = nil
		}

		written := appendOutcome(nil, &o)
		var direct wire.Outcome
		if err := parseOutcome(written, nil, &direct); err != nil {
			t.Fatal(err)
		}

		if diff := cmp.Diff(o, direct); diff != "" {
			t.Errorf("without the generated code (-written +read)\n%s", diff)
		}

		var m cqrsflowv1.Outcome
		if err := proto.Unmarshal(written, &m); err != nil {
			t.Fatal(err)
		}

		again, err := proto.Marshal(&m)
		if err != nil {
			t.Fatal(err)
		}

		var back wire.Outcome
		if err := parseOutcome(again, nil, &back); err != nil {
			t.Fatal(err)
		}
		if len(o.State) == 0 {
			o.State = nil // the generated code does not distinguish an empty state from none
		}

		if diff := cmp.Diff(o, back); diff != "" {
			t.Errorf("(-written +read)\n%s", diff)
		}
	})
}

// Truncated input is an error, never a panic or half an outcome.
func TestOutcomesCutShort(t *testing.T) {
	b := appendOutcome(nil, &wire.Outcome{
		Kind:    event.Rejected,
		Code:    "c",
		Message: "m",
		Events:  []event.Ref{{Type: "t", Version: 300}},
		State:   []byte("state"),
	})
	whole := 0
	for n := range b {
		var o wire.Outcome
		if parseOutcome(b[:n], nil, &o) == nil {
			whole++
		}
	}

	if whole != 5 { // at the end of each field, and at the start
		t.Errorf("%d of %d prefixes were read, want 5", whole, len(b))
	}
}
