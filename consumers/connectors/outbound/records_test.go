package outbound_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

const traceParent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

// joined returns an event with internal data that must not be published.
func joined() *event.Recorded {
	return &event.Recorded{
		Envelope: event.Envelope{
			Tenant:        "acme",
			Aggregate:     "student",
			Stream:        "internal-stream",
			Version:       2,
			Time:          time.Date(2026, 3, 1, 12, 0, 0, 0, time.FixedZone("CET", 3600)),
			RecordedTime:  time.Date(2026, 3, 1, 12, 0, 0, 123_000, time.UTC),
			TraceParent:   traceParent,
			Principal:     "user:internal",
			CausationID:   "internal-command",
			CorrelationID: "internal-correlation",
			Variant:       "internal-variant",
		},
		Body: &schoolv1.CourseJoined{Course: "go"},
	}
}

// publishing returns a handler for joined that returns the key and the data.
func publishing(key string, data *schoolv1.Enrolment) outbound.Handler {
	return outbound.On(func(*event.Recorded, *schoolv1.CourseJoined) (string, *schoolv1.Enrolment) { return key, data })
}

func tombstone(key string) outbound.Handler {
	return outbound.Tombstone(func(*event.Recorded, *schoolv1.CourseJoined) string { return key })
}

func raw(err error, records ...outbound.Record) outbound.Handler {
	return outbound.Raw(func(*event.Recorded, *schoolv1.CourseJoined) ([]outbound.Record, error) {
		return records, err
	})
}

func TestRecords(t *testing.T) {
	// The ID must never change, because consumers recognize repeats by it.
	cloudEvent := func(source, contentType string) map[string]string {
		return map[string]string{
			"ce_specversion": "1.0",
			"ce_source":      source,
			"ce_id":          "20260301T120000.000123Z-a4bdfa7d9b48fe3f9550a5a4",
			"ce_type":        "school.v1.Enrolment",
			"ce_time":        "2026-03-01T11:00:00Z",
			"ce_tenant":      "acme",
			"content-type":   contentType,
			"traceparent":    traceParent,
		}
	}
	traced := map[string]string{"traceparent": traceParent}
	for name, c := range map[string]struct {
		spec    outbound.Spec
		handler outbound.Handler
		want    []outbound.Record
	}{
		"JSON": {
			spec:    outbound.Spec{Name: "library"},
			handler: publishing("k", &schoolv1.Enrolment{Course: "go"}),
			want: []outbound.Record{{
				Key:     []byte("k"),
				Value:   []byte(`{"course":"go"}`),
				Headers: cloudEvent("/library", "application/json"),
			}},
		},
		"empty protobuf data is no tombstone, and an empty key is no key": {
			spec:    outbound.Spec{Encoding: outbound.Protobuf, Source: "https://school.example"},
			handler: publishing("", &schoolv1.Enrolment{}),
			want: []outbound.Record{
				{Value: []byte{}, Headers: cloudEvent("https://school.example", "application/protobuf")},
			},
		},
		"nil data": {handler: publishing("k", nil)},
		"tombstone": {
			handler: tombstone("k"),
			want:    []outbound.Record{{Key: []byte("k"), Headers: traced}},
		},
		"tombstone without a key": {handler: tombstone("")},
		"raw": {
			handler: raw(nil,
				outbound.Record{Value: []byte("a")},
				outbound.Record{Value: []byte("b"), Headers: map[string]string{"traceparent": "mine"}}),
			want: []outbound.Record{
				{Value: []byte("a"), Headers: traced},
				{Value: []byte("b"), Headers: map[string]string{"traceparent": "mine"}},
			},
		},
		"another event type": {
			handler: outbound.Tombstone(func(*event.Recorded, *schoolv1.CourseLeft) string { return "k" }),
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.spec.On = []outbound.Handler{c.handler}
			got, err := c.spec.Records(joined())
			if err != nil {
				t.Fatal(err)
			}

			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("records (-want +got):\n%s", diff)
			}
		})
	}
}

func TestIDsAreUnique(t *testing.T) {
	handler := publishing("k", &schoolv1.Enrolment{})
	spec := outbound.Spec{On: []outbound.Handler{handler, handler}}
	seen := map[string]string{}
	for name, change := range map[string]func(*event.Recorded){
		"nothing":       func(*event.Recorded) {},
		"tenant":        func(e *event.Recorded) { e.Tenant = "other" },
		"aggregate":     func(e *event.Recorded) { e.Aggregate = "other" },
		"stream":        func(e *event.Recorded) { e.Stream = "other" },
		"version":       func(e *event.Recorded) { e.Version++ },
		"recorded time": func(e *event.Recorded) { e.RecordedTime = e.RecordedTime.Add(time.Microsecond) },
	} {
		e := joined()
		change(e)
		records, err := spec.Records(e)
		if err != nil || len(records) != 2 {
			t.Fatalf("got %d records and %v, want 2", len(records), err)
		}

		for _, record := range records {
			id := record.Headers["ce_id"]
			if other, taken := seen[id]; taken {
				t.Errorf("the events with another %s and another %s have the same ID %s", name, other, id)
			}

			seen[id] = name
		}
	}
}

func TestTheIDSurvivesARestore(t *testing.T) {
	t.Parallel()
	spec := outbound.Spec{On: []outbound.Handler{publishing("k", &schoolv1.Enrolment{})}}
	idOf := func(e *event.Recorded) string {
		records, err := spec.Records(e)
		if err != nil {
			t.Fatal(err)
		}

		return records[0].Headers["ce_id"]
	}

	restored := joined()
	restored.Boundary = "other"
	restored.Partition++
	restored.Offset++
	restored.CommandOffset++
	if got, want := idOf(restored), idOf(joined()); got != want {
		t.Errorf("after a restore has moved the event, the ID is %s, want %s", got, want)
	}
}

func TestAFailingHandlerPreventsAllRecords(t *testing.T) {
	invalid := outbound.On(func(*event.Recorded, *schoolv1.CourseJoined) (string, *schoolv1.ChangeEmail) {
		return "k", &schoolv1.ChangeEmail{Email: "not an address"}
	})
	for want, handler := range map[string]outbound.Handler{
		"no schema": raw(errors.New("no schema"), outbound.Record{}),
		"violates the rules of its schema: email": invalid,
	} {
		t.Run(want, func(t *testing.T) {
			records, err := outbound.Spec{On: []outbound.Handler{tombstone("k"), handler}}.Records(joined())
			if len(records) > 0 || err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %d records and %v, want none and an error with %q", len(records), err, want)
			}
		})
	}
}

func TestASkippingHandlerKeepsTheRecordsOfTheOthers(t *testing.T) {
	handlers := []outbound.Handler{tombstone("before"), raw(consumers.ErrSkip, outbound.Record{}), tombstone("after")}

	records, err := outbound.Spec{On: handlers}.Records(joined())

	require.NoError(t, err)
	require.Len(t, records, 2)
	require.EqualValues(t, "before", records[0].Key)
	require.EqualValues(t, "after", records[1].Key)
}

func TestATimestampIsPublishedUnchangedOrNotAtAll(t *testing.T) {
	t.Parallel()
	for year, want := range map[int]error{
		1500: event.ErrInvalid, 1969: event.ErrInvalid, 1970: nil,
		2261: nil, 2262: event.ErrInvalid, 9999: event.ErrInvalid,
	} {
		record := outbound.Record{Timestamp: time.Date(year, 12, 31, 0, 0, 0, 0, time.UTC)}
		_, err := outbound.Spec{On: []outbound.Handler{raw(nil, record)}}.Records(joined())
		require.ErrorIs(t, err, want, "the year %d", year)
	}
}
