package record

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

var at = time.Date(1997, 1, 1, 0, 0, 0, 123456000, time.UTC)

// transactional returns the record with the attributes that the broker sets in a transaction.
func transactional(t testing.TB, r *kgo.Record) *kgo.Record {
	t.Helper()
	r.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true})
	return r
}

func TestCommandRoundTrip(t *testing.T) {
	var enc Encoder
	for name, want := range map[string]wire.Command{
		"all": {
			ID:              "id-1",
			Type:            "order.v1.PlaceOrder",
			Stream:          "o-1",
			Time:            at,
			ExpectedVersion: new(event.Version(7)),
			CausationID:     "a",
			CorrelationID:   "b",
			TraceParent:     "c",
			Auth:            "v1;…",
			Variant:         "checkout=v2",
			Reactions:       3,
			ReturnState:     true,
			Awaited:         true,
			AwaitedEvents:   []string{"order.v1.OrderPaid", "order.v1.OrderShipped"},
		},
		"little": {ID: "id-2", Type: "order.v1.PayOrder", Stream: "o-1"},
		"new":    {ID: "id-3", Type: "order.v1.PayOrder", Stream: "o-1", ExpectedVersion: new(event.Version(0))},
		"tenant": {ID: "id-4", Type: "order.v1.PayOrder", Stream: "o-1", Tenant: "acme"},
		"member": {ID: "id-5", Type: "order.v1.PayOrder", Stream: "o-1", Boundary: "shop"},
		"keyed":  {ID: "id-7", Type: "order.v1.PayOrder", Stream: "k:o-1", Boundary: "shop", Keyed: true},
		"both":   {ID: "id-6", Type: "order.v1.PayOrder", Stream: "o-1", Boundary: "shop", Tenant: "acme"},
	} {
		want.Aggregate = "order"
		r := enc.Command(&want, "topic", 3, JSON, nil)
		if r.Value == nil {
			t.Errorf("%s: the value is null", name)
		}

		got, content, err := ParseCommand(r, want.Address().Log(), want.Boundary != "", &Names{})
		if err != nil || content != JSON {
			t.Fatalf("%s: %v, %s", name, err, content)
		}

		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// A record without a valid address is an error, but ParseCommand still returns an address that an outcome can carry.
func TestBadAddresses(t *testing.T) {
	long := strings.Repeat("x", 5000)
	for _, c := range []struct {
		boundary     bool
		key, subject string
	}{
		{false, "/o-1", ""},
		{false, "acme/", ""},
		{false, "a/b/c", ""},
		{false, long + "/" + long, ""},
		{true, "acme", ""},
		{true, "acme", "student"},
		{true, "acme", "/s-1"},
		{true, "acme", "student/"},
		{true, "", "student/s-1"},
		{true, "a/b", "student/s-1"},
		{true, long, long + "/" + long},
		{true, "\x00\xff", "a/\x00"},
	} {
		r := &kgo.Record{
			Key:   []byte(c.key),
			Value: []byte("{}"),
			Headers: []kgo.RecordHeader{
				{Key: "ce_type", Value: []byte("a.v1.B")},
				{Key: "ce_subject", Value: []byte(c.subject)},
			},
		}
		got, _, err := ParseCommand(r, "school", c.boundary, nil)
		if key := string(got.Address().Key()); err == nil || len(key) > maxsize.StreamKey ||
			strings.Contains(key, "\x00") || !utf8.ValidString(key) {
			t.Errorf("%.20q, %.20q: %q, %v", c.key, c.subject, key, err)
		}
	}
}

// A hand-written record needs only a key, a type and a body. Its position becomes the command ID.
func TestCommandByHand(t *testing.T) {
	r := &kgo.Record{
		Key:       []byte("o-1"),
		Value:     []byte("{}"),
		Partition: 3,
		Offset:    17,
		Headers: []kgo.RecordHeader{
			{Key: "ce_type", Value: []byte("order.v1.PayOrder")},
			{Key: "x-mine", Value: []byte("1")},
		},
	}
	got, content, err := ParseCommand(r, "order", false, nil)
	want := wire.Command{OmitsAuth: true, ID: "3-17", Aggregate: "order", Type: "order.v1.PayOrder", Stream: "o-1"}
	if diff := cmp.Diff(want, got); diff != "" || err != nil || content != JSON {
		t.Fatal(diff, err, content)
	}
}

// The first of these times is Go's zero time, which would mean that the command has no time. No event could be read
// with the others, because they are outside the years 1 to 9999 in UTC.
func TestTimeOutOfRangeIsRejected(t *testing.T) {
	for _, at := range []string{
		"0001-01-01T00:00:00Z", "0001-01-01T00:00:00.0000001Z", "0001-01-01T00:00:00+01:00",
		"9999-12-31T23:59:59-01:00", "2010-12-03",
	} {
		r := &kgo.Record{
			Key: []byte("o-1"),
			Headers: []kgo.RecordHeader{
				{Key: "ce_type", Value: []byte("order.v1.PayOrder")},
				{Key: "ce_time", Value: []byte(at)},
			},
		}
		if _, _, err := ParseCommand(r, "order", false, nil); !errors.Is(err, event.ErrMalformed) {
			t.Errorf("%s: got %v, want ErrMalformed", at, err)
		}
	}
}

func TestEventRoundTrip(t *testing.T) {
	var enc Encoder
	want := event.Envelope{
		Aggregate:     "order",
		Stream:        "o-1",
		Version:       4,
		Type:          "order.v1.OrderPaid",
		Time:          at,
		RecordedTime:  at.Add(time.Hour),
		CausationID:   "id-1",
		CorrelationID: "b",
		TraceParent:   "c",
		Principal:     "user:1",
		Variant:       "checkout=v2",
		Reactions:     3,
		Awaited:       true,
		CommandOffset: 99,
		LastOfCommand: true,
		Partition:     3,
		ContentType:   Protobuf,
		Data:          []byte{1, 2},
	}
	r := transactional(t, enc.Event(&want, "topic"))
	var got event.Envelope
	if err := ParseEvent(r, "order", &Names{}, &got); err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}

	for name, spoil := range map[string]func(*kgo.Record){
		"not transactional": func(r *kgo.Record) { r.Attrs = kgo.RecordAttrs{} },
		"other key":         func(r *kgo.Record) { r.Key = []byte("o-2") },
		"no key":            func(r *kgo.Record) { r.Key = nil },
		"null":              func(r *kgo.Record) { r.Value = nil },
		"no headers":        func(r *kgo.Record) { r.Headers = nil },
		"bad version":       func(r *kgo.Record) { set(r, hStreamVersion, "four") },
		"other version":     func(r *kgo.Record) { set(r, hStreamVersion, "5") },
		"bad time":          func(r *kgo.Record) { set(r, hRecordedTime, "1997") },
	} {
		r := transactional(t, enc.Event(&want, "topic"))
		r.Headers = append([]kgo.RecordHeader(nil), r.Headers...)
		spoil(r)
		if err := ParseEvent(r, "order", nil, &got); !errors.Is(err, wire.ErrForeign) {
			t.Errorf("%s: got %v, want ErrForeign", name, err)
		}
	}
}

func get(r *kgo.Record, key string) []byte {
	for _, h := range r.Headers {
		if h.Key == key {
			return h.Value
		}
	}

	return nil
}

func set(r *kgo.Record, key, value string) {
	for i := range r.Headers {
		if r.Headers[i].Key == key {
			r.Headers[i].Value = []byte(value)
		}
	}
}

func TestOutcomeRoundTrip(t *testing.T) {
	var enc Encoder
	want := wire.Outcome{
		Aggregate:     "order",
		Stream:        "o-1",
		CommandID:     "id-1",
		Kind:          event.Invalid,
		Code:          "invalid_command",
		Message:       "no",
		Fields:        []event.FieldError{{Field: "lines[0].quantity", Message: "must be positive"}},
		Version:       4,
		Events:        []event.Ref{{Type: "order.v1.OrderPaid", Version: 4}},
		Position:      event.Position{Aggregate: "order", Partition: 3, Offset: 98},
		Replayed:      true,
		State:         []byte{1},
		Digest:        []byte{2},
		CorrelationID: "b",
		TraceParent:   "c",
		RecordedTime:  at,
		Principal:     "user:1",
		Variant:       "checkout=v2",
		Partition:     3,
		CommandOffset: 99,
	}
	r := enc.Outcome(&want, "topic")
	var m cqrsflowv1.Outcome
	if err := proto.Unmarshal(r.Value, &m); err != nil {
		t.Fatal(err)
	}

	if b, err := (proto.MarshalOptions{Deterministic: true}).Marshal(&m); err != nil || !bytes.Equal(b, r.Value) ||
		len(m.ProtoReflect().GetUnknown()) > 0 {
		t.Errorf("by hand %x, generated %x, %v", r.Value, b, err)
	}

	got, err := ParseOutcome(transactional(t, r), "order", nil)
	if err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}

	r.Value = []byte{0xff}
	if _, err := ParseOutcome(r, "order", nil); !errors.Is(err, event.ErrUndecodable) {
		t.Error(err)
	}
}

// Records of a batch share memory. None may change when another one is created, in this batch or the next.
func TestRecordsOfABatchDoNotOverlap(t *testing.T) {
	var enc Encoder
	for round := range 3 {
		var events, outcomes []*kgo.Record
		var want []event.Envelope
		for i := range 2_000 {
			env := event.Envelope{
				Aggregate:     "order",
				Stream:        event.StreamID(strings.Repeat("s", 1+i%128)),
				Version:       event.Version(i + 1),
				Type:          "t",
				ContentType:   Protobuf,
				Time:          at,
				RecordedTime:  at.Add(time.Duration(i*(round+1)) * time.Microsecond),
				CommandOffset: int64(i),
				Data:          bytes.Repeat([]byte{byte(i)}, i%700),
			}
			want = append(want, env)
			data, err := enc.Body(256, func(b []byte) ([]byte, error) { return append(b, env.Data...), nil })
			if err != nil {
				t.Fatal(err)
			}

			env.Data = data
			events = append(events, transactional(t, enc.Event(&env, "topic")))
			outcomes = append(outcomes, transactional(t, enc.Outcome(&wire.Outcome{
				Aggregate:     "order",
				Stream:        env.Stream,
				CommandID:     "id",
				Kind:          event.Accepted,
				RecordedTime:  at,
				CommandOffset: int64(i),
				State:         want[i].Data,
			}, "outcomes")))
		}

		for i := range want {
			var got event.Envelope
			if err := ParseEvent(events[i], "order", nil, &got); err != nil {
				t.Fatal(i, err)
			}

			// cmp compares bytes one by one with reflection, which would take seconds.
			if diff := cmp.Diff(want[i], got, cmp.Comparer(bytes.Equal)); diff != "" {
				t.Fatal(round, i, diff)
			}

			o, err := ParseOutcome(outcomes[i], "order", nil)
			require.NoError(t, err, "round %d, record %d", round, i)
			require.Equal(t, int64(i), o.CommandOffset, "round %d, record %d", round, i)
			require.Equal(t, string(want[i].Data), string(o.State), "round %d, record %d", round, i)
		}

		enc.Reset()
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("o-1"), []byte("{}"), "ce_type", []byte("order.v1.PayOrder"), "ce_time",
		[]byte("1997-01-01T00:00:00Z"))
	f.Add([]byte("o-1"), []byte(nil), "ce_streamversion", []byte("99999999999999999999"), "ce_id", []byte("o-1/1"))
	f.Fuzz(func(t *testing.T, key, value []byte, k1 string, v1 []byte, k2 string, v2 []byte) {
		r := transactional(t, &kgo.Record{
			Key:     key,
			Value:   value,
			Headers: []kgo.RecordHeader{{Key: k1, Value: v1}, {Key: k2, Value: v2}},
		})
		c, _, err := ParseCommand(r, "order", false, &Names{})
		if wire.CheckCommandID(c.ID) != nil {
			t.Errorf("got the invalid command ID %q", c.ID)
		}
		if err == nil && (event.CheckStreamID(c.Stream) != nil || c.Type == "") {
			t.Errorf("parsed the invalid command %+v", c)
		}

		var env event.Envelope
		if ParseEvent(r, "order", nil, &env) == nil && (env.Version < 1 || event.CheckStreamID(env.Stream) != nil) {
			t.Errorf("parsed the invalid event %+v", env)
		}

		if o, err := ParseOutcome(r, "order", nil); err == nil && o.CommandID == "" {
			t.Errorf("parsed an outcome without a command ID: %+v", o)
		}
	})
}

func BenchmarkEvent(b *testing.B) {
	var enc Encoder
	env := event.Envelope{
		Aggregate:     "order",
		Stream:        "cdnow-12345",
		Version:       4,
		Type:          "order.v1.OrderPaid",
		Time:          at,
		RecordedTime:  at,
		CausationID:   "id-1",
		CommandOffset: 99,
		ContentType:   Protobuf,
		Data:          []byte{1, 2},
	}
	b.ReportAllocs()
	for i := range b.N {
		if i%1000 == 0 {
			enc.Reset()
		}

		enc.Event(&env, "topic")
	}
}

func BenchmarkParseEvent(b *testing.B) {
	var enc Encoder
	env := event.Envelope{
		Aggregate:     "order",
		Stream:        "cdnow-12345",
		Version:       4,
		Type:          "order.v1.OrderPaid",
		Time:          at,
		RecordedTime:  at,
		CausationID:   "id-1",
		CommandOffset: 99,
		ContentType:   Protobuf,
		Data:          []byte{1, 2},
	}
	r := transactional(b, enc.Event(&env, "topic"))
	var names Names
	b.ReportAllocs()
	for b.Loop() {
		if err := ParseEvent(r, "order", &names, &env); err != nil {
			b.Fatal(err)
		}
	}
}
