//go:build integration || full

package pipeline

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/tidwall/gjson"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// BenchmarkIndexOfEvents measures how many documents per second "projection rebuild" writes into an index of events,
// from the start of the command to the switch. A plain program reads the same topic, and sends the same documents to
// _bulk. Run it with -benchtime 1x.
func BenchmarkIndexOfEvents(b *testing.B) {
	const (
		bookings = 600_000
		// Each booking has two documents.
		documents = 2 * bookings
		rounds    = 3
	)

	s := system{harness.OnContainers(b, append(keySettings(), "STAYS_VERSION=none")...)}
	s.Serve(b, "command,project,api").AwaitReady(b)
	client := s.Kafka(b)
	for i := range bookings {
		client.Produce(b.Context(), s.unsignedBooking(fmt.Sprint("acme/b", i)), nil)
	}
	require.NoError(b, client.Flush(b.Context()))
	poll.Within(b, time.Hour, "the first index is filled, and the system is idle", func() bool {
		isBusy := func(c operator.ConsumerStatus) bool { return c.Lag > 0 }
		return s.countDocuments(b, "~-ledger") == documents && !slices.ContainsFunc(s.consumers(b), isBusy)
	})

	rate := func(index string, fill func()) float64 {
		began := time.Now()
		fill()
		took := time.Since(began)
		require.Equal(b, documents, s.countDocuments(b, index))
		b.Logf("%s: %.0f documents/s", index, documents/took.Seconds())
		return documents / took.Seconds()
	}
	for b.Loop() {
		var ours, plain []float64
		for range rounds {
			plain = append(plain, rate("~-plain", func() { s.fillPlainIndex(b, client) }))
			s.elasticsearch(b, http.MethodDelete, "/~-plain", "")
			ours = append(ours, rate("~-ledger", func() {
				rebuild := harness.Start(b, "rebuild", s.Settings, "projection", "rebuild", "ledger")
				<-rebuild.Ended()
				require.Zero(b, rebuild.Exit(b))
			}))
		}

		slices.Sort(ours)
		slices.Sort(plain)
		b.ReportMetric(ours[rounds/2], "documents/s")
		b.ReportMetric(plain[rounds/2], "plain-documents/s")
		b.ReportMetric(ours[rounds/2]/plain[rounds/2], "ratio")
	}
}

// Both sides of the benchmark must write the same documents. Otherwise the ratio would compare different work.
func TestPlainIndexHasTheSameDocuments(t *testing.T) {
	s := newSystem(t, "STAYS_VERSION=none")
	s.Serve(t, "command,project,api").AwaitReady(t)
	for price := range 6 {
		s.book(t, fmt.Sprint("b", price), "ada", price)
	}

	ours := s.awaitLedger(t)
	s.fillPlainIndex(t, s.Kafka(t))
	plain, err := s.documents(t, "~-plain")
	require.NoError(t, err)
	assert.Len(t, plain, 6)
	assert.Equal(t, ours, plain)
}

// countDocuments returns the number of documents in an index, or 0 if the index does not exist.
func (s system) countDocuments(t testing.TB, index string) int {
	_, _ = s.tryElasticsearch(t, http.MethodPost, "/"+index+"/_refresh", "")
	response, _ := s.tryElasticsearch(t, http.MethodGet, "/"+index+"/_count", "")
	return int(gjson.GetBytes(response.Body, "count").Int())
}

// fillPlainIndex is the plain program. Like cqrsflow, it uses one connection for each partition. It stores no offsets,
// and uses no external versions.
func (s system) fillPlainIndex(t testing.TB, client *kgo.Client) {
	t.Helper()
	mappings := gjson.GetBytes(s.elasticsearch(t, http.MethodGet, "/~-ledger/_mapping", "").Body, "*.mappings").Raw
	s.elasticsearch(t, http.MethodPut, "/~-plain",
		`{"settings": {"number_of_shards": 2, "refresh_interval": -1}, "mappings": `+mappings+`}`)

	spans, err := s.eventSpans(t.Context(), client, "booking")
	require.NoError(t, err)

	var partitions errgroup.Group
	for _, span := range spans {
		partitions.Go(func() error { return s.indexPartition(t.Context(), client, span) })
	}
	require.NoError(t, partitions.Wait())
	s.elasticsearch(t, http.MethodPost, "/~-plain/_refresh", "")
}

func (s system) indexPartition(ctx context.Context, client *kgo.Client, span partitionlog.Span) error {
	const bulkBytes = 900 << 10
	var body bytes.Buffer
	var names record.Names
	var e event.Envelope
	add := func(id string, document []byte) { fmt.Fprintf(&body, "{\"index\":{\"_id\":%q}}\n%s\n", id, document) }
	err := partitionlog.Read(ctx, client, span, nil, func(rec *kgo.Record) error {
		if err := record.ParseEvent(rec, "booking", &names, &e); err != nil {
			return err
		}
		if err := ledgerEntries(&e, add); err != nil || body.Len() < bulkBytes {
			return err
		}

		return s.sendBulk(ctx, &body)
	})
	if err != nil || body.Len() == 0 {
		return err
	}

	return s.sendBulk(ctx, &body)
}

// sendBulk sends the body to the plain index, and empties it.
func (s system) sendBulk(ctx context.Context, body *bytes.Buffer) error {
	defer body.Reset()
	url := s.Servers.Elasticsearch + "/" + s.Prefix + "-plain/_bulk?filter_path=errors"
	response, err := harness.Request(ctx, http.MethodPost, url, body.String())
	if err == nil && string(response.Body) != `{"errors":false}` {
		return fmt.Errorf("the bulk request has failed: %s", response)
	}

	return err
}
