package audit

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

func TestCompare(t *testing.T) {
	typ := shoptest.Order
	day := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	var log []event.Envelope
	for i, body := range []proto.Message{&orderv1.OrderPlaced{Customer: "ada"}, &orderv1.OrderPaid{Customer: "ada"}} {
		name, content, data, err := typ.Codec.EncodeEvent(nil, body)
		if err != nil {
			t.Fatal(err)
		}

		log = append(log, event.Envelope{
			Aggregate:    "order",
			Stream:       "a",
			Version:      event.Version(i + 1),
			Type:         name,
			ContentType:  content,
			Data:         data,
			Time:         day,
			RecordedTime: day,
			CausationID:  "c",
			Offset:       int64(i),
		})
	}

	with := func(change func([]event.Envelope)) []event.Envelope {
		c := slices.Clone(log)
		change(c)
		return c
	}
	for name, c := range map[string]struct {
		history []event.Envelope
		want    []string
	}{
		"alike":                    {log, []string{}},
		"times with less accuracy": {with(func(e []event.Envelope) { e[0].Time = e[0].Time.Add(999) }), []string{}},
		"lost":                     {append(slices.Clone(log), log[1]), []string{"a/2: the log does not have it"}},
		"missing":                  {log[:1], []string{"a/2: it is missing"}},
		"changed": {with(func(e []event.Envelope) {
			e[0].Data = nil
			e[1].CausationID = "x"
			e[1].Offset = 9
		}), []string{
			`a/1: the body differs: it is "", but "\n\x03ada" in the log`,
			"a/2: the causation ID is x, but c in the log", "a/2: the offset is 9, but 1 in the log",
		}},
	} {
		r := compare(log, c.history)
		if d := cmp.Diff(c.want, r.Differences); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}

	broken := with(func(e []event.Envelope) { e[1].Type = "order.v9.Unheard" })
	r := compare(broken, broken)
	if err := r.replay(t.Context(), nil, typ, broken); err != nil || len(r.Differences) != 1 {
		t.Errorf("an event that nobody can read: got %+v, %v; want one difference", r, err)
	}
}
