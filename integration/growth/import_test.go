//go:build linux && (integration || full)

package growth

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// importFile runs `import NAME FILE FLAGS` on a CSV file with a row for each item.
func importFile(name, flags, header, row string) []call {
	return via("cli", func(s *system) {
		s.runCommand(s.Settings, "import "+name+" "+s.writeCSV(header, row)+" "+flags)
	})
}

func (s *system) writeCSV(header, row string) (path string) {
	path = filepath.Join(s.dir, "rows.csv")
	require.NoError(s.t, os.WriteFile(path, []byte(header+"\n"+strings.Join(s.items(row), "\n")), 0o600))
	return path
}

// BenchmarkImport compares `import` with a publisher in Go that only sends the same commands. Each turn has a new
// system on a real broker, and lasts until the read models have all events.
func BenchmarkImport(b *testing.B) {
	rows := int(1_000_000 * *scale)
	brokers := strings.Join(containers.Kafka(b).Brokers, ",")
	turn := func(name string, size int, prepare func(*system) (send func())) (took time.Duration) {
		b.Run(name, func(b *testing.B) {
			s := startSystemOn(b, harness.Servers{Brokers: brokers, Postgres: containers.Postgres(b).URL}, "", size)
			send := prepare(s)

			start := time.Now()
			send()
			s.awaitIdle()
			took = time.Since(start)
			b.ReportMetric(float64(size)/took.Seconds(), "rows/s")
			b.ReportMetric(float64(s.commandMemory)/bounded.MiB, "MiB")
		})
		return took
	}

	turn("warm-up", rows/3, preparePublisher)
	publisher := turn("publisher", rows, preparePublisher)
	imported := turn("import", rows, prepareImport) + turn("import", rows, prepareImport)
	publisher += turn("publisher", rows, preparePublisher)
	fmt.Printf("The import has %.2f times the rate of the publisher.\n", publisher.Seconds()/imported.Seconds())
}

func prepareImport(s *system) func() {
	path := s.writeCSV("Order,Entry,Day,Text", "o-{i},e-{i},2010-12-03,note {i}")
	return func() {
		s.runCommand(s.Settings, "import order/annotate "+path+" --stream order --key entry --time day")
	}
}

func preparePublisher(s *system) func() {
	return func() {
		publisher, err := producerserver.NewPublisher(s.t.Context(), producerserver.PublisherConfig{
			Kafka: []kgo.Opt{kgo.SeedBrokers(s.Brokers)}, Prefix: s.Prefix, Aggregates: []string{"order"},
		})
		require.NoError(s.t, err)
		defer publisher.Close()

		var open sync.WaitGroup
		done := func(outcome wire.Outcome, err error) {
			defer open.Done()
			if err != nil || outcome.Kind != event.Accepted {
				assert.Fail(s.t, "a command was not accepted", "%s %v", outcome.Code, err)
			}
		}

		for i := range s.size {
			body, _ := codec.Marshal(&orderv1.AnnotateOrder{Text: fmt.Sprint("note ", i)}) // a valid string cannot fail
			command := wire.Command{
				ID:        wire.PermanentID("key", fmt.Sprint("e-", i)),
				Type:      "order.v1.AnnotateOrder",
				Stream:    event.StreamID(fmt.Sprint("o-", i)),
				Time:      time.Date(2010, 12, 3, 0, 0, 0, 0, time.UTC),
				OmitsAuth: true, // the topic is trusted
			}
			open.Add(1)
			err := publisher.Enqueue(s.t.Context(), command, "order", codec.ContentTypeProtobuf, body, done)
			require.NoError(s.t, err)
		}

		open.Wait()
	}
}
