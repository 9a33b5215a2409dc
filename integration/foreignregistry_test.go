//go:build integration || full

package integration_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/avro"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/registry/jsonschema"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/embedded"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Confluent's Python client writes records with evolved schemas to three inbound topics, one for each format. Each
// record that can be read becomes an event, which three outbound topics publish. The Python client reads these topics.
func TestSchemaRegistryOfForeignTopics(t *testing.T) {
	servers := os.Getenv("CQRSFLOW_SERVERS")
	if servers == "" {
		t.Skip("CQRSFLOW_SERVERS is not set: it names a folder with registry.sh")
	}

	registryURL := runRegistry(t, filepath.Join(servers, "registry.sh")) + "/apis/ccompat/v6"
	python := newPythonClient(t)
	python.writeFile("records.json", python.run("client.py", "encode", registryURL))
	registerStrictSubject(t, registryURL)

	var isUp atomic.Bool
	settings := registry.Config{URL: switchableProxy(t, registryURL, &isUp), Register: true}
	system := startDepot(t, append(registeredTopics(), settings.Part()))
	readable := []string{"avro-evolved", "avro-first", "avro-referring", "json-evolved", "protobuf-evolved"}
	system.book(readable)

	t.Log("while the registry is down, all topics wait")
	python.run("client.py", "write", system.broker, "records.json")
	for _, format := range []string{"avro", "json", "protobuf"} {
		system.awaitProblem("scans_"+format, "status 503")
		system.awaitProblem("arrivals_"+format, "status 503")
	}

	require.Empty(t, system.deadLetterKeys())

	t.Log("when the registry is back, the Python client reads a record for each readable record")
	isUp.Store(true)
	var want []string
	for _, format := range []string{"avro", "json", "protobuf"} {
		for _, parcel := range readable {
			want = append(want, fmt.Sprintf("arrivals.%s %s Kiel", format, parcel))
		}
	}

	got := python.run("client.py", "read", registryURL, system.broker, fmt.Sprint(len(readable)))
	require.ElementsMatch(t, want, strings.Split(strings.TrimSpace(got), "\n"))

	t.Log("a topic whose schema the registry rejects waits, and only the unreadable records are dead letters")
	system.awaitProblem("strict", "not compatible with the subject strict-value")
	poll.Eventually(t, harness.Timeout, "the unreadable records are dead letters", func() error {
		keys := system.deadLetterKeys()
		if !slices.Equal(keys, []string{"avro-incompatible", "json-incompatible", "protobuf-other"}) {
			return fmt.Errorf("the dead letters have the keys %q", keys)
		}

		return nil
	})
}

// place is a record in Avro or JSON.
type place struct {
	Parcel string `avro:"parcel" json:"parcel"`
	Depot  string `avro:"depot" json:"depot"`
}

func (p *place) GetParcel() string { return p.Parcel }

func (p *place) GetDepot() string { return p.Depot }

// registeredTopics returns an inbound and an outbound topic for each format, and the outbound topic "strict".
func registeredTopics() []cqrsflow.Part {
	inAvro := avro.Format[place](`{"type": "record", "name": "Scan", "fields": [
		{"name": "parcel", "type": "string"}, {"name": "depot", "type": "string"}]}`)
	inJSON := jsonschema.Format[place](`{"$schema": "http://json-schema.org/draft-07/schema#", "title": "Scan",
		"type": "object", "properties": {"parcel": {"type": "string"}}, "required": ["parcel", "depot"]}`)
	toPlace := func(e *event.Recorded, scanned *depotv1.Scanned) (string, *place) {
		return string(e.Stream), &place{Parcel: string(e.Stream), Depot: scanned.Depot}
	}
	toArrival := func(e *event.Recorded, scanned *depotv1.Scanned) (string, *depotv1.Arrival) {
		return string(e.Stream), &depotv1.Arrival{Parcel: string(e.Stream), Depot: scanned.Depot}
	}

	read := func(topic string, handler inbound.Handler) cqrsflow.Part {
		name := strings.ReplaceAll(topic, ".", "_")
		return inbound.Part(inbound.Spec{Name: name, Topic: topic, BeginAt: consumers.Start, On: handler})
	}
	publish := func(topic string, handlers ...outbound.Handler) cqrsflow.Part {
		name := strings.ReplaceAll(topic, ".", "_")
		return outbound.Part(outbound.Spec{Name: name, Topic: topic, BeginAt: consumers.Start, On: handlers})
	}
	return []cqrsflow.Part{
		read("scans.avro", inbound.Registered(inAvro, toScan[*place])),
		read("scans.json", inbound.Registered(inJSON, toScan[*place])),
		read("scans.protobuf", inbound.Registered(depot.ArrivalFormat, toScan[*depotv1.Arrival])),
		publish("arrivals.avro", outbound.Registered("arrivals.avro-value", inAvro, toPlace)),
		publish("arrivals.json", outbound.Registered("arrivals.json-value", inJSON, toPlace)),
		publish("arrivals.protobuf", outbound.Registered("arrivals.protobuf-value", depot.ArrivalFormat, toArrival)),
		publish("strict", outbound.Registered("strict-value", inAvro, toPlace)),
	}
}

type located interface {
	GetParcel() string
	GetDepot() string
}

func toScan[V located](_ context.Context, _ *kgo.Record, value V) (inbound.Command[*depotv1.Scan], error) {
	return inbound.Command[*depotv1.Scan]{
		Stream: event.StreamID(value.GetParcel()),
		Body:   &depotv1.Scan{Depot: value.GetDepot()},
	}, nil
}

// registerStrictSubject creates the subject "strict-value", which accepts no record as its next version.
func registerStrictSubject(t *testing.T, registryURL string) {
	client, err := sr.NewClient(sr.URLs(registryURL))
	require.NoError(t, err)

	const automatic = -1
	_, err = client.RegisterSchema(t.Context(), "strict-value", sr.Schema{Schema: `{"type": "record", "name": "Scan",
		"fields": [{"name": "parcel", "type": "int"}]}`}, automatic, automatic)
	require.NoError(t, err)

	results := client.SetCompatibility(t.Context(), sr.SetCompatibility{Level: sr.CompatBackward}, "strict-value")
	require.NoError(t, results[0].Err)
}

// switchableProxy returns the URL of a proxy that responds with the status 503 unless isUp is set.
func switchableProxy(t *testing.T, target string, isUp *atomic.Bool) string {
	parsed, err := url.Parse(target)
	require.NoError(t, err)

	proxy := httputil.NewSingleHostReverseProxy(parsed)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isUp.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}

		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// pythonClient runs Python in a copy of testdata/registry.
type pythonClient struct {
	t           *testing.T
	python, dir string
}

func newPythonClient(t *testing.T) pythonClient {
	client := pythonClient{t: t, python: harness.Virtualenv(t, "testdata/registry/requirements.txt"), dir: t.TempDir()}
	require.NoError(t, os.CopyFS(client.dir, os.DirFS("testdata/registry")))
	client.run("-m", "grpc_tools.protoc", "-I.", "--python_out=.", "arrivals.proto")
	return client
}

func (c pythonClient) run(args ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()

	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, c.python, args...)
	cmd.Dir = c.dir
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(c.t, err, "python %s:\n%s%s", args, out, &stderr)
	return string(out)
}

func (c pythonClient) writeFile(name, text string) {
	require.NoError(c.t, os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600))
}

// depotSystem is the parcel service in the process of the test.
type depotSystem struct {
	t           *testing.T
	app         *cqrsflow.App
	broker, ops string
	token       string
}

func startDepot(t *testing.T, parts []cqrsflow.Part) depotSystem {
	for _, variable := range os.Environ() { // The application would reject the variables of the tests.
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CQRSFLOW_") {
			t.Setenv(name, "")
			require.NoError(t, os.Unsetenv(name))
		}
	}

	var logs harness.Output
	cfg := cqrsflow.Config{
		DataDir: t.TempDir(),
		OpsAddr: harness.FreeAddr(t),
		Logger:  slog.New(slog.NewTextHandler(&logs, nil)),
	}
	app, err := cqrsflow.New(cfg, append(parts,
		cqrsflow.Aggregate(depot.Parcels, cqrsflow.List()),
		depot.Pricing(func(context.Context, string) (int32, error) { return 490, nil }),
		embedded.Config{Kafka: harness.FreeAddr(t)}.Part())...)
	require.NoError(t, err)

	ended := make(chan error, 1)
	go func() { ended <- app.Run(t.Context()) }()
	t.Cleanup(func() {
		err := <-ended
		if t.Failed() {
			t.Log(logs.String())
		}

		require.NoError(t, err)
	})

	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	require.NoError(t, app.Ready(ctx), "the application becomes ready without the registry")

	servers, err := datadir.FindDevFile(cfg.DataDir)
	require.NoError(t, err)
	return depotSystem{t: t, app: app.Privileged(), broker: servers.Kafka, ops: servers.Ops, token: servers.Token}
}

func (s depotSystem) book(parcels []string) {
	client, err := cqrsflow.Client(s.app, depot.Parcels)
	require.NoError(s.t, err)

	for _, parcel := range parcels {
		_, err := client.Do(s.t.Context(), event.StreamID(parcel), &depotv1.Book{Zone: "domestic"})
		require.NoError(s.t, err)
	}
}

// get returns a page of the operations port.
func (s depotSystem) get(path string) []byte {
	s.t.Helper()
	response, err := harness.Request(s.t.Context(), http.MethodGet, s.ops+path, "", "Authorization: Bearer "+s.token)
	require.NoError(s.t, err)
	return response.Body
}

func (s depotSystem) awaitProblem(consumer, want string) {
	s.t.Helper()
	poll.Eventually(s.t, harness.Timeout, consumer+" reports "+want, func() error {
		var readiness ops.Readiness
		require.NoError(s.t, json.Unmarshal(s.get("/readyz"), &readiness))
		for _, part := range readiness.Parts {
			if strings.HasSuffix(part.Name, "/"+consumer) && strings.Contains(part.Reason, want) {
				return nil
			}
		}

		return fmt.Errorf("the parts are %+v", readiness.Parts)
	})
}

func (s depotSystem) deadLetterKeys() (keys []string) {
	s.t.Helper()
	var letters jobs.Page
	require.NoError(s.t, json.Unmarshal(s.get("/v1/pipeline/jobs?state=dead"), &letters))
	for _, letter := range letters.Items {
		keys = append(keys, letter.Key)
	}

	slices.Sort(keys)
	return keys
}
