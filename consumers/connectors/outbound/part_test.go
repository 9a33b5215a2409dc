//go:build integration || full

package outbound_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/alecthomas/kong"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// notes has a handler of each kind.
var notes = outbound.Spec{
	Name:     "notes",
	Topic:    "public.notes",
	BeginAt:  consumers.Start,
	Encoding: outbound.Protobuf,
	On: []outbound.Handler{
		outbound.On(func(e *event.Recorded, annotated *orderv2.OrderAnnotated) (string, *orderv2.Note) {
			return string(e.Stream), &orderv2.Note{Text: annotated.GetNote().GetText()}
		}),
		outbound.Raw(func(e *event.Recorded, _ *orderv1.OrderPlaced) ([]outbound.Record, error) {
			return []outbound.Record{{Key: []byte(e.Stream), Value: []byte{0xff}}}, nil
		}),
		outbound.Tombstone(func(e *event.Recorded, _ *orderv1.OrderPaid) string { return string(e.Stream) }),
	},
}

func partsWith(specs ...outbound.Spec) []cqrsflow.Part {
	parts := []cqrsflow.Part{cqrsflow.Aggregate(order.Aggregate, cqrsflow.List())}
	for _, spec := range specs {
		parts = append(parts, outbound.Part(spec))
	}

	return parts
}

func TestMain(m *testing.M) {
	admin := func(*http.Request) (principal.Principal, error) {
		return principal.Principal{Kind: principal.User, ID: "admin", Roles: []string{"admin"}}, nil
	}
	asJSON := notes
	asJSON.Name = "json_notes"
	asJSON.Topic = "public.json-notes"
	asJSON.Encoding = outbound.JSON
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: admin}, partsWith(notes, asJSON)...)
}

func TestInvalidSpecs(t *testing.T) {
	only := func(handler outbound.Handler) func(*outbound.Spec) {
		return func(s *outbound.Spec) { s.On = []outbound.Handler{handler} }
	}
	for want, spoil := range map[string]func(*outbound.Spec){
		"lower case letters":      func(s *outbound.Spec) { s.Name = "Notes" },
		"needs another name":      func(s *outbound.Spec) { s.Name = "orders" },
		"its Topic is":            func(s *outbound.Spec) { s.Topic = "public notes" },
		"set BeginAt":             func(s *outbound.Spec) { s.BeginAt = "" },
		"On is empty":             func(s *outbound.Spec) { s.On = nil },
		"its Encoding is":         func(s *outbound.Spec) { s.Encoding = "avro" },
		"its Source is not a URI": func(s *outbound.Spec) { s.Source = "::" },
		"its Timeout is":          func(s *outbound.Spec) { s.Timeout = 10 * time.Nanosecond },
		"has no function":         only(outbound.Raw[*orderv1.OrderPaid](nil)),
		"returns an interface": only(
			outbound.On(func(*event.Recorded, *orderv1.OrderPaid) (string, proto.Message) { return "", nil })),
		"which no aggregate registers": only(
			outbound.Tombstone(func(*event.Recorded, *schoolv1.CourseLeft) string { return "" })),
		"an old type that functions receive as order.v2.OrderAnnotated": only(
			outbound.Tombstone(func(*event.Recorded, *orderv1.OrderAnnotated) string { return "" })),
	} {
		t.Run(want, func(t *testing.T) {
			spec := notes
			spoil(&spec)
			_, err := program.New(partsWith(spec)...)
			if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want ErrConfig with %q", err, want)
			}
		})
	}
}

// newProgram returns a program with the spec, and its settings.
func newProgram(t *testing.T, spec outbound.Spec, environ ...string) (*program.Program, *config.Settings) {
	t.Helper()
	prog, err := program.New(partsWith(spec)...)
	if err != nil {
		t.Fatal(err)
	}

	settings, err := config.Load(config.Input{Schema: prog.Schema, Environ: environ})
	if err != nil {
		t.Fatal(err)
	}

	return prog, settings
}

func TestOwnTopicsAreRejected(t *testing.T) {
	for topic, wantRejected := range map[string]bool{
		"shop.eu.order.events":     true,
		"shop.eu.order.commands":   true,
		"shop.eu.future.snapshots": true,
		"shop.eu.schemas":          true,
		"shop.eu.operations":       true,
		"shop.eu.consumers":        true,
		"__consumer_offsets":       true,
		"shop.eu.notes":            false,
		"public.order.events":      false,
	} {
		t.Run(topic, func(t *testing.T) {
			spec := notes
			spec.Topic = topic
			prog, settings := newProgram(t, spec, "CQRSFLOW_PREFIX=shop.eu")
			_, err := prog.Feature("outbound").Prepare(prog, &process.Host{Settings: settings})
			if errors.Is(err, event.ErrConfig) != wantRejected {
				t.Errorf("got %v; want it to be rejected: %v", err, wantRejected)
			}
		})
	}
}

func TestDoctorNamesAMissingTopic(t *testing.T) {
	broker := logtest.New(t, 1, "order").Cluster.ListenAddrs()[0]
	prog, settings := newProgram(t, notes, "CQRSFLOW_ROLES=react", "CQRSFLOW_KAFKA_BROKERS="+broker)
	_, err := prog.Feature("outbound").CommandLine.Doctor(t.Context(), prog, settings)
	if want := "public.notes does not exist"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestEventsAreUpcast(t *testing.T) {
	log := logtest.New(t, 1, "order", "public")
	log.Append(t, "order", logtest.One("o-1", &orderv1.OrderAnnotated{Text: "old"}))
	spec := notes
	spec.Topic = "cqrsflow.public.events" // logtest has created it
	prog, _ := newProgram(t, spec)
	r, err := reactors.New(prog.Reactors[0].Configure(reactors.Config{
		Client:     log.Client(),
		Admin:      log.Admin,
		Aggregates: prog.ByName(),
		Instance:   "test",
	}))
	if err != nil {
		t.Fatal(err)
	}

	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = r.Run(t.Context()) }) // if it fails, nothing is published
	poll.Until(t, "the handler for the current type has published the old event", func() bool {
		return r.Status().Published == 1
	})
}

func TestRead(t *testing.T) {
	testmode.RequireServers(t)
	orders := cqrsflowtest.Client(t, order.Aggregate)
	line := &orderv1.Line{Sku: "a", Name: "A", Quantity: 1, Price: &typev1.Money{Amount: "1.00", Currency: "USD"}}
	for _, command := range []proto.Message{
		&orderv1.PlaceOrder{Customer: "ada", Lines: []*orderv1.Line{line}},
		&orderv1.AnnotateOrder{Text: "fragile"},
		&orderv1.PayOrder{},
	} {
		if _, err := orders.Do(t.Context(), "o-1", command); err != nil {
			t.Fatal(err)
		}
	}

	cqrsflowtest.AwaitRecords(t, notes.Topic, "o-1", 3)
	prog, _ := newProgram(t, notes)
	parser := kong.Must(prog.Feature("outbound").CommandLine.Commands(prog)[0].Grammar)
	var stdout bytes.Buffer
	read := func(name string) error {
		parsed, err := parser.Parse([]string{"read", name, "--kafka-brokers", cqrsflowtest.Start(t).Broker})
		if err != nil {
			t.Fatal(err)
		}

		return parsed.Run(&cmdline.Env{Ctx: t.Context(), Program: prog, Stdout: &stdout})
	}
	if err := read("notes"); err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, match := range regexp.MustCompile(`"key":"o-1","value":(.*),"headers"`).FindAllSubmatch(stdout.Bytes(), -1) {
		got = append(got, string(match[1]))
	}

	if want := []string{`{"base64":"/w=="}`, `{"text":"fragile"}`, "null"}; !slices.Equal(got, want) {
		t.Errorf("the values are %q, want %q; the output is:\n%s", got, want, &stdout)
	}
	if err := read("nots"); err == nil || !strings.Contains(err.Error(), "it has notes") {
		t.Errorf("with a mistyped name: %v, want an error that lists the outbound topics", err)
	}
}

// get returns the body of the response to a GET request.
func get(t *testing.T, path string) []byte {
	t.Helper()
	response := httptest.NewRecorder()
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	cqrsflowtest.Start(t).App.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		t.Fatalf("GET %s: %d %s", path, response.Code, response.Body)
	}

	return response.Body.Bytes()
}

func TestPipelineStatus(t *testing.T) {
	testmode.RequireServers(t)
	want := `"name":"notes","kind":"outbound","state":"running","running":true,"topic":"public.notes",` +
		`"reads":[{"aggregate":"order"`
	if got := get(t, "/v1/pipeline"); !bytes.Contains(got, []byte(want)) {
		t.Errorf("the status is %s, want one with %s", got, want)
	}
}

func TestAsyncAPI(t *testing.T) {
	testmode.RequireServers(t)
	text := get(t, "/asyncapi.json")
	var document any
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}

	lookUp := func(path string) any {
		value := document
		for name := range strings.SplitSeq(path, "/") {
			object, _ := value.(map[string]any)
			value = object[name]
		}

		return value
	}
	for _, match := range regexp.MustCompile(`"\$ref": "#/([^"]*)"`).FindAllSubmatch(text, -1) {
		if lookUp(string(match[1])) == nil {
			t.Errorf("the reference to %s does not resolve", match[1])
		}
	}

	const messages = "components/messages/"
	for path, want := range map[string]string{
		"channels/outbound-notes/address":                            "public.notes",
		"operations/outbound-notes/action":                           "send",
		messages + "outbound-notes.order.v2.Note/x-protobuf/message": "order.v2.Note",
		messages + "outbound-notes.tombstone/payload/type":           "null",
		messages + "outbound-notes.raw/payload/format":               "binary",
		messages + "outbound-json_notes.order.v2.Note/contentType":   "application/json",
		"components/schemas/order.v2.Note.out/properties/text/type":  "string",
	} {
		if got := lookUp(path); got != want {
			t.Errorf("%s is %v, want %s", path, got, want)
		}
	}
}
