//go:build integration || full

package backup

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/topology"
)

// TestEveryFieldOfTheEnvelopeSurvives gives each field of event.Envelope a value, sends the event through each place
// that stores it, and compares the fields. It finds the fields by reflection, so it fails for a new field until every
// place keeps that field, or lists it as lost.
func TestEveryFieldOfTheEnvelopeSurvives(t *testing.T) {
	t.Parallel()

	const notAwaited = "it only tells reactors that a caller is waiting at this moment"
	lostInRestore := map[string]string{
		"Awaited":       notAwaited,
		"Partition":     "the new system can have other partitions",
		"Offset":        "the new log assigns new offsets",
		"CommandOffset": "the commands are not restored, so the events get new positions",
	}
	for name, place := range map[string]struct {
		roundTrip func(*testing.T, event.Envelope) event.Envelope
		// lost contains the fields that deliberately do not survive, with the reason.
		lost map[string]string
	}{
		"record":  {throughRecord, nil},
		"history": {throughHistory, map[string]string{"Awaited": notAwaited}},
		"backup":  {throughBackup, lostInRestore},
		"import":  {throughImport, lostInRestore},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			want := completeEnvelope(t)
			got := place.roundTrip(t, want)

			gotFields := fieldsOf(reflect.ValueOf(&got).Elem(), "")
			for field, wantValue := range fieldsOf(reflect.ValueOf(&want).Elem(), "") {
				survived := cmp.Equal(gotFields[field].Interface(), wantValue.Interface())
				reason, isLost := place.lost[field]
				if !survived && !isLost {
					t.Errorf("%s does not survive the %s: got %v, want %v", field, name, gotFields[field], wantValue)
				}
				if survived && isLost {
					t.Errorf("%s survives the %s, but is listed as lost because %s", field, name, reason)
				}
			}
		})
	}
}

// fieldsOf returns the fields of a struct by name. It replaces a nested struct, other than a time, with its fields.
func fieldsOf(value reflect.Value, prefix string) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for i := range value.NumField() {
		name := prefix + value.Type().Field(i).Name
		field := value.Field(i)
		if field.Kind() != reflect.Struct || field.Type() == reflect.TypeFor[time.Time]() {
			fields[name] = field
			continue
		}

		maps.Copy(fields, fieldsOf(field, name+"."))
	}

	return fields
}

// envelopePartitions is the number of partitions of the system that records the complete envelope.
const envelopePartitions = 4

// completeEnvelope returns an event in which no field is zero. The literal has the fields whose values must follow
// rules. All other fields get a value that depends on their name.
func completeEnvelope(t *testing.T) event.Envelope {
	t.Helper()
	e := event.Envelope{
		Tenant:       "globex",
		Boundary:     "school",
		Aggregate:    "wallet",
		Stream:       "ada",
		Version:      1,
		Type:         "school.v1.Credited",
		Time:         time.Date(2020, 1, 2, 3, 4, 5, 6000, time.UTC),
		RecordedTime: time.Date(2021, 1, 2, 3, 4, 5, 7000, time.UTC),
		Principal:    "user:bob",
		Metadata:     event.Metadata{"channel": "web", "note": ` "a,b=c" 100% <ö> `, "empty": ""},
		Transaction:  event.Transaction{Type: "school.v1.Enrol", Aggregate: "student", Stream: "bob"},
		Partition:    topology.PartitionOf("globex", envelopePartitions),
		Offset:       2, // see recordEvent
		ContentType:  record.JSON,
		Data:         []byte(`{"amount":7}`),
	}
	for name, field := range fieldsOf(reflect.ValueOf(&e).Elem(), "") {
		switch {
		case !field.IsZero():
		case field.Kind() == reflect.String:
			field.SetString("value-of-" + name)
		case field.Kind() == reflect.Bool:
			field.SetBool(true)
		case field.CanInt():
			field.SetInt(int64(len(name)))
		default:
			t.Fatalf("give the field %s a value in completeEnvelope", name)
		}
	}

	return e
}

// recordEvent returns a system whose log contains the event, at the offset 2.
func recordEvent(t *testing.T, e event.Envelope) *fixture {
	t.Helper()
	l := newFixture(t, envelopePartitions, school.Parts())
	_, err := process.ApplyTopology(t.Context(), l.Settings, l.topology, l.Program.Logs)
	l.must(err)

	client, err := kgo.NewClient(append(slices.Clip(l.kafka),
		kgo.TransactionalID("test"), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	l.must(err)
	defer client.Close()

	// The aborted record and its marker use the offsets 0 and 1.
	for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		var enc record.Encoder
		l.must(client.BeginTransaction())
		l.must(client.ProduceSync(t.Context(), enc.Event(&e, l.topics(e.Boundary).Events)).FirstErr())
		l.must(client.EndTransaction(t.Context(), end))
	}

	return l
}

// onlyEvent returns the one event of a system.
func (l *fixture) onlyEvent() event.Envelope {
	l.t.Helper()
	events := l.events()
	if len(events) != 1 {
		l.t.Fatalf("got %d events, want 1", len(events))
	}

	return events[0]
}

func throughRecord(t *testing.T, e event.Envelope) event.Envelope {
	return recordEvent(t, e).onlyEvent()
}

func throughBackup(t *testing.T, e event.Envelope) event.Envelope {
	dir := t.TempDir()
	recordEvent(t, e).take(dir)

	restored := newFixture(t, 1, school.Parts())
	restored.restore(Options{Path: dir})
	return restored.onlyEvent()
}

// throughImport restores a line of a backup as the event of another store.
func throughImport(t *testing.T, e event.Envelope) event.Envelope {
	l := newFixture(t, 1, school.Parts())
	text, err := json.Marshal((&command{events: []event.Envelope{e}}).line(0, "other"))
	l.must(err)

	l.restore(Options{Path: writeLines(t, string(text))})
	return l.onlyEvent()
}

func throughHistory(t *testing.T, e event.Envelope) event.Envelope {
	testmode.RequireServers(t)
	l := newFixture(t, 1, school.Parts())
	server, err := pgserver.Start(t.Context(), pgserver.Config{DataDir: t.TempDir(), Logger: l.Logger})
	l.must(err)
	t.Cleanup(func() { l.must(server.Close()) })

	model := enginetest.HistoryProjection().Model
	store := enginetest.OpenStore(t, server.URL(), model)
	sink, err := store.Sink(model, 1)
	l.must(err)
	partition := readmodel.Partition{
		Aggregate: e.Boundary,
		Source:    readmodel.Events,
		TopicID:   [16]byte{1},
		Number:    e.Partition,
	}
	session, err := sink.Open(t.Context(), partition)
	l.must(err)
	l.must(session.Apply(t.Context(), &readmodel.Batch{
		Partition: partition,
		From:      readmodel.Checkpoint{CommandOffset: -1},
		To:        readmodel.Checkpoint{TopicID: partition.TopicID, Next: e.Offset + 1, CommandOffset: e.CommandOffset},
		Events:    []event.Recorded{{Envelope: e}},
	}))

	ctx := principal.WithTenant(t.Context(), e.Tenant)
	history := readstore.NewHistory(store.Pool(), nil, l.Program.Types...)
	events, _, err := history.Events(ctx, e.Aggregate, e.Stream, 0, 1)
	l.must(err)
	return events[0].Envelope
}
