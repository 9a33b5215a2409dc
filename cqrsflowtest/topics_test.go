package cqrsflowtest

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestProduceEncodesValues(t *testing.T) {
	testmode.RequireServers(t)
	CreateTopic(t, "values", 3)
	for key, c := range map[string]struct {
		value any
		want  []byte
	}{
		"bytes":         {[]byte{0, 1}, []byte{0, 1}},
		"string":        {"{", []byte("{")},
		"tombstone":     {nil, nil},
		"protobuf":      {&orderv1.Line{Sku: "a"}, []byte{0x0a, 1, 'a'}},
		"empty message": {&orderv1.Line{}, []byte{}},
		"JSON":          {struct{ Cents int }{7}, []byte(`{"Cents":7}`)},
	} {
		t.Run(key, func(t *testing.T) {
			header := kgo.RecordHeader{Key: "source", Value: []byte(key)}
			Produce(t, "values", key, c.value, header)

			got := AwaitRecords(t, "values", key, 1)[0]
			if !reflect.DeepEqual(got.Value, c.want) {
				t.Errorf("got the value %#v, want %#v", got.Value, c.want)
			}
			if !reflect.DeepEqual(got.Headers, []kgo.RecordHeader{header}) {
				t.Errorf("got the headers %q, want %q", got.Headers, header)
			}
		})
	}
}

func TestRecordsOmitsAbortedTransactions(t *testing.T) {
	testmode.RequireServers(t)
	CreateTopic(t, "aborted", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(Start(t).Broker), kgo.TransactionalID("test"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	Produce(t, "aborted", "", "first")
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "aborted"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	Produce(t, "aborted", "", "second")

	var got []string
	for _, record := range Records(t, "aborted") {
		got = append(got, string(record.Value))
	}

	if want := []string{"first", "second"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReadingAMissingTopicFails(t *testing.T) {
	testmode.RequireServers(t)
	_, err := Start(t).readTopic(t.Context(), "mistyped")
	if err == nil || !strings.Contains(err.Error(), "mistyped does not exist") {
		t.Errorf("got %v, want an error that names the topic", err)
	}
}
