package cli

import (
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/cdnow"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

var update = flag.Bool("update", false, "rewrite the generated pages in docs")

// output collects what a program in the background writes.
type output struct {
	mu   sync.Mutex
	b    bytes.Buffer
	news chan struct{}
}

func newOutput() *output { return &output{news: make(chan struct{}, 1)} }

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	select {
	case o.news <- struct{}{}:
	default:
	}

	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// cdnowFile writes the first n purchases of the real data.
func cdnowFile(t *testing.T, n int) string {
	t.Helper()
	f, err := os.Open("../integration/testdata/cdnow.txt.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}

	all, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}

	lines := strings.SplitAfter(string(all), "\n")
	path := filepath.Join(t.TempDir(), "cdnow.txt")
	if err := os.WriteFile(path, []byte(strings.Join(lines[:n+1], "")), 0o600); err != nil {
		t.Fatal(err)
	}

	return path
}

// publishPurchases sends the commands of the first n purchases to a system without PostgreSQL, which import needs.
func publishPurchases(t *testing.T, brokers string, n int) {
	t.Helper()
	file, err := os.Open(cdnowFile(t, n))
	require.NoError(t, err)
	defer file.Close()
	commands, err := cdnow.Import.Read(file)
	require.NoError(t, err)

	publisher, err := producerserver.NewPublisher(t.Context(), producerserver.PublisherConfig{
		Kafka: []kgo.Opt{kgo.SeedBrokers(brokers)}, Aggregates: []string{"order"},
	})
	require.NoError(t, err)
	defer publisher.Close()

	var open sync.WaitGroup
	defer open.Wait()
	for _, purchase := range commands {
		body, err := codec.Marshal(purchase.Body)
		require.NoError(t, err)

		open.Add(1)
		done := func(outcome wire.Outcome, err error) {
			defer open.Done()
			assert.NoError(t, err)
			assert.Equal(t, event.Accepted, outcome.Kind)
		}
		command := wire.Command{Type: codec.Name(purchase.Body), Stream: purchase.Stream, Time: purchase.Time}
		if err := publisher.Enqueue(t.Context(), command, "order", codec.ContentTypeProtobuf, body, done); err != nil {
			done(wire.Outcome{}, err)
		}
	}
}

// documentedProgram is the shop, with the features that have subcommands only if a program uses them.
var documentedProgram = sync.OnceValue(func() *program.Program {
	handle := func(context.Context, *kgo.Record) (inbound.Command[*orderv1.PayOrder], error) {
		return inbound.Command[*orderv1.PayOrder]{}, consumers.ErrSkip
	}
	tombstone := outbound.Tombstone(func(*event.Recorded, *orderv1.OrderPaid) string { return "key" })
	prog, err := program.New(append(allParts(),
		personaldata.Part(),
		outbound.Part(outbound.Spec{
			Name: "paid", Topic: "paid", BeginAt: consumers.End, On: []outbound.Handler{tombstone},
		}),
		inbound.Part(inbound.Spec{
			Name: "payments", Topic: "payments", BeginAt: consumers.End,
			On: inbound.Raw(handle),
		}),
	)...)
	if err != nil {
		panic(err) // the parts are compiled in
	}

	return prog
})

// parses fails the test if a page has a command that the program would not accept. A parser remembers flags, so each
// command gets its own.
func parses(t *testing.T, page, args string) {
	t.Helper()
	parser, err := commandLine.Parser(&cmdline.Env{Program: documentedProgram()})
	if err != nil {
		t.Fatal(err)
	}

	if _, err := parser.Parse(strings.Fields(args)); err != nil {
		t.Errorf("%s: cqrsflow %s: %v", page, args, err)
	}
}
