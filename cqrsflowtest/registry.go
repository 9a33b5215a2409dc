package cqrsflowtest

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
)

// testRegistry is a schema registry in the memory of the test, with a client for the services of other teams.
type testRegistry struct {
	server *srfake.Registry
	client *serde.Client
}

// replaceRegistry points the application's registry.Part to a new testRegistry. It returns nil if there is no such
// part.
func replaceRegistry(parts []cqrsflow.Part) (*testRegistry, error) {
	i := slices.IndexFunc(parts, func(p cqrsflow.Part) bool { return program.FeatureOf(p) == serde.Feature })
	if i < 0 {
		return nil, nil
	}

	server := srfake.New()
	settings := registry.Config{URL: server.URL(), Register: true}
	client, err := serde.NewClient(serde.Config{URL: settings.URL, Register: settings.Register})
	if err != nil {
		server.Close()
		return nil, err
	}

	parts[i] = settings.Part()
	return &testRegistry{server: server, client: client}, nil
}

func (r *testRegistry) close() {
	if r != nil {
		r.server.Close()
	}
}

// Encode returns a value in Confluent's framing, for [Produce]. It registers the format's schema in the registry of the
// test, as another team's service would. To test an evolved schema, pass another format than the application's.
//
// The test fails if the application lacks [registry.Part], or if the value does not fit the schema.
func Encode[V any](t testing.TB, format registry.Format[V], value *V) []byte {
	t.Helper()
	client, codec := openFormat(t, serde.Format(format))
	schema, err := codec.Text()
	if err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	// Each schema has its own subject, so that a test can also write with an incompatible schema.
	subject := fmt.Sprintf("cqrsflowtest-%x", sha256.Sum256([]byte(schema)))
	framing, err := client.Framing(t.Context(), codec, subject)
	if err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	body, err := codec.Encode(value)
	if err != nil {
		t.Fatalf("cqrsflowtest: encode a %T: %v", value, err)
	}

	return slices.Concat(framing, body)
}

// Decode returns the value of a record in Confluent's framing, such as a record from [AwaitRecords]. The test fails if
// the application lacks [registry.Part], or if the format cannot read the record.
func Decode[V any](t testing.TB, format registry.Format[V], record *kgo.Record) *V {
	t.Helper()
	client, codec := openFormat(t, serde.Format(format))
	value := new(V)
	if err := client.Decode(t.Context(), codec, record, value); err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	return value
}

func openFormat(t testing.TB, format serde.Format) (*serde.Client, serde.Codec) {
	t.Helper()
	codec, err := format.Codec()
	if err != nil {
		t.Fatal("cqrsflowtest: ", err)
	}

	system := Start(t)
	if system.registry == nil {
		t.Fatal("cqrsflowtest: there is no schema registry: pass registry.Part() to Main")
	}

	return system.registry.client, codec
}
