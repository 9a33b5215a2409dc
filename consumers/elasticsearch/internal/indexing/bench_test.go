//go:build integration || full

package indexing_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// BenchmarkSearch measures how many orders per second are indexed in Elasticsearch from the log and the rows. The bare
// loop only sends the resulting documents, in prebuilt bulk requests. Run it with -benchtime 1x.
func BenchmarkSearch(b *testing.B) {
	server := containers.Elasticsearch(b)
	for _, kind := range []string{"built-in", "custom"} {
		b.Run(kind, func(b *testing.B) {
			search := searchBenchmark{
				// The batches are as large as those of the runner.
				orders:        orderLog{count: 100_000, partitions: 8, batch: 5_000, paymentDelay: 1_000},
				rounds:        5,
				elasticsearch: server.URL,
				isCustom:      kind == "custom",
			}
			for b.Loop() {
				ours, bare, err := search.measure(b, containers.Postgres(b).URL)
				require.NoError(b, err)

				b.ReportMetric(ours, "orders/s")
				b.ReportMetric(bare, "bare-orders/s")
				b.ReportMetric(ours/bare, "ratio")
			}
		})
	}
}

// few is a log that tests the benchmark itself.
var few = orderLog{count: 300, partitions: 3, batch: 40, paymentDelay: 30}

// Both sides must leave the same documents. Otherwise the ratio would compare different work.
func TestSearch(t *testing.T) {
	t.Run("built-in", func(t *testing.T) { compareSidesOfSearch(t, false) })
	t.Run("custom", func(t *testing.T) { compareSidesOfSearch(t, true) })
}

func compareSidesOfSearch(t *testing.T, isCustom bool) {
	fake := elastictest.New(t)
	search := searchBenchmark{orders: few, rounds: 2, elasticsearch: fake.URL, isCustom: isCustom}
	ours, bare, err := search.measure(t, pgtest.URL(t))
	require.NoError(t, err)
	assert.Positive(t, ours)
	assert.Positive(t, bare)
	assert.Empty(t, fake.Names(), "leftover indexes")

	filled := fake.Deleted()
	require.Len(t, filled, 4, "the indexes that were filled")
	for _, documents := range filled {
		assert.Len(t, documents, few.count)
		assert.Equal(t, filled[0], documents, "the sides leave different documents")
	}

	log, err := few.generate()
	require.NoError(t, err)

	events := 0
	for _, batch := range slices.Concat(log...) {
		events += len(batch.events)
	}

	assert.Equal(t, 2*few.count, events, "each order is placed and paid")
}

func TestUnreachableElasticsearch(t *testing.T) {
	search := searchBenchmark{orders: few, rounds: 2, elasticsearch: "http://127.0.0.1:1"}
	_, _, err := search.measure(t, pgtest.URL(t))
	assert.Error(t, err)
}

// searchBenchmark compares the projection into an index with a bare loop.
type searchBenchmark struct {
	orders orderLog
	// rounds is how often each side indexes all orders.
	rounds int
	// elasticsearch is the URL of the server.
	elasticsearch string
	// isCustom selects an index with its own mapping and documents, instead of the built-in index.
	isCustom bool
}

// measure fills the list of orders in an empty database, and returns the median rates of both sides.
func (s searchBenchmark) measure(t testing.TB, url string) (ourRate, bareRate float64, err error) {
	// A slow server must be measured, too.
	client, err := elastic.Connect(elastic.Config{URLs: []string{s.elasticsearch}, Timeout: 2 * time.Minute})
	require.NoError(t, err)
	defer client.Close()

	list := enginetest.List(t, "order")
	index := indexing.Index{List: list, Client: client}
	if s.isCustom {
		index.Custom, err = customIndex()
		require.NoError(t, err)
	}

	log, err := s.orders.generate()
	require.NoError(t, err)
	requests, err := documentsOf(list, log, s.isCustom)
	require.NoError(t, err)

	const decodeEvents, skipDecoding = false, true // values of the parameter "raw"
	store := enginetest.OpenStore(t, url, lists.Model{List: list}, index)
	listSink, err := store.Sink(lists.Model{List: list}, 1)
	require.NoError(t, err)
	_, err = project(t.Context(), log, listSink, decodeEvents)
	require.NoError(t, err)

	recorded, err := store.Versions(index)
	require.NoError(t, err)

	versions := indexing.NewVersions(store, recorded, index, slog.New(slog.DiscardHandler))
	ours := &contender{name: "projection", run: func(ctx context.Context) (time.Duration, error) {
		if err := store.Reset(ctx, index, 1); err != nil {
			return 0, err
		}

		sink, err := versions.Prepare(ctx, 1)
		if err != nil {
			return 0, err
		}
		defer removeIndexes(t, client)

		return project(ctx, log, sink, skipDecoding)
	}}
	bare := &contender{name: "bare loop", run: func(ctx context.Context) (time.Duration, error) {
		name := client.Name("bare")
		if _, err := client.Create(ctx, name, index.Layout()); err != nil {
			return 0, err
		}
		defer removeIndexes(t, client)

		return sendAll(ctx, client, name, requests)
	}}
	if err := alternate(t.Context(), s.rounds, 3*time.Minute, s.orders.count, ours, bare); err != nil {
		return 0, 0, err
	}

	return ours.median(), bare.median(), nil
}

func removeIndexes(t testing.TB, client *elastic.Client) {
	names, err := client.List(t.Context(), "")
	require.NoError(t, err)

	for _, name := range names {
		require.NoError(t, client.Delete(t.Context(), name))
	}
}

// contender is one of the two sides of the benchmark.
type contender struct {
	name string
	// run prepares the work, does it once, and returns how long it took without the preparation.
	run func(ctx context.Context) (time.Duration, error)
	// rates contains the records per second of each run.
	rates []float64
}

func (c *contender) median() float64 {
	rates := slices.Sorted(slices.Values(c.rates))
	return (rates[(len(rates)-1)/2] + rates[len(rates)/2]) / 2
}

// alternate measures every contender once per round. The order changes, so that caches and a varying disk speed affect
// all of them alike. The first round always runs, but no other round starts after the limit.
func alternate(ctx context.Context, rounds int, limit time.Duration, records int, contenders ...*contender) error {
	began := time.Now()
	for round := range rounds {
		if round > 0 && time.Since(began) > limit {
			break
		}

		for i := range contenders {
			c := contenders[(i+round)%len(contenders)]
			runtime.GC() // so that the garbage of one contender does not slow down the next
			took, err := c.run(ctx)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}

			c.rates = append(c.rates, float64(records)/took.Seconds())
		}
	}

	return nil
}

func TestTurnsAreTaken(t *testing.T) {
	var turns string
	taking := func(name string, took time.Duration) *contender {
		return &contender{name: name, run: func(context.Context) (time.Duration, error) {
			turns += name
			return took, nil
		}}
	}
	a := taking("a", time.Second)
	b := taking("b", 2*time.Second)

	require.NoError(t, alternate(t.Context(), 3, time.Hour, 100, a, b))
	assert.Equal(t, "abbaab", turns)
	assert.EqualValues(t, 100, a.median())
	assert.EqualValues(t, 50, b.median())

	require.NoError(t, alternate(t.Context(), 3, 0, 100, a, b))
	assert.Len(t, a.rates, 4, "no round must begin after the limit")
	assert.Len(t, b.rates, 4, "no round must begin after the limit")
}

// document is the Elasticsearch document of a row.
type document struct {
	id      event.StreamID
	version event.Version
	body    []byte
}

// documentsOf returns the documents of the last row of each order, by partition and batch.
func documentsOf(list *listing.List, log [][]batch, isCustom bool) ([][][]document, error) {
	written, err := rowsByBatch(list.Type, log)
	if err != nil {
		return nil, err
	}

	out := make([][][]document, len(written))
	for p := range written {
		lastVersion := map[event.StreamID]event.Version{}
		for _, batch := range written[p] {
			for _, row := range batch {
				lastVersion[row.ID] = row.Version
			}
		}

		for _, batch := range written[p] {
			var documents []document
			for _, row := range batch {
				if lastVersion[row.ID] != row.Version {
					continue
				}

				stored := elastic.Row{ID: row.ID, Version: row.Version, Created: row.Created, Updated: row.RecordedTime}
				body, err := documentOf(list, stored, list.Type.View(row.State), isCustom)
				if err != nil {
					return nil, err
				}

				documents = append(documents, document{row.ID, row.Version, body})
			}

			out[p] = append(out[p], documents)
		}
	}

	return out, nil
}

func documentOf(list *listing.List, row elastic.Row, view any, isCustom bool) ([]byte, error) {
	if isCustom {
		fields, err := json.Marshal(orderDocumentOf(row, view, nil))
		if err != nil {
			return nil, err
		}

		return elastic.AppendCustom(nil, elastic.Metadata{ID: row.ID}, fields)
	}

	state, err := list.Type.Codec.JSON(view)
	row.State = string(state)
	return elastic.AppendDocument(nil, list, row), err
}

func customIndex() (*indexing.Custom, error) {
	layout, err := elastic.ParseLayout(`{"settings": {"auto_expand_replicas": "0-1"}, "mappings": {"properties": {
		"Customer": {"type": "keyword"}, "Status": {"type": "keyword"}, "Total": {"type": "double"},
		"PlacedAt": {"type": "date"}, "Articles": {"type": "text"}, "Notes": {"type": "text"}}}}`)
	return &indexing.Custom{Name: "custom", Version: 1, Layout: layout, Document: orderDocumentOf}, err
}

// orderDocument is a document of the customIndex.
type orderDocument struct {
	Customer, Status, Total string
	PlacedAt                time.Time
	Articles, Notes         []string
}

func orderDocumentOf(_ elastic.Row, view any, _ []any) any {
	state := view.(*orderv1.OrderState)
	result := orderDocument{
		Customer: state.GetCustomer(),
		Status:   state.GetStatus().String(),
		Total:    state.GetTotal().GetAmount(),
		PlacedAt: state.GetPlacedAt().AsTime(),
	}
	for _, line := range state.GetLines() {
		result.Articles = append(result.Articles, line.GetName())
	}

	for _, note := range state.GetNotes() {
		result.Notes = append(result.Notes, note.GetText())
	}

	return result
}

// sendAll sends one request per batch. The time to build the requests does not count.
func sendAll(
	ctx context.Context,
	client *elastic.Client,
	index string,
	documents [][][]document,
) (time.Duration, error) {
	requests := make([][]elastic.Bulk, len(documents))
	for p := range documents {
		requests[p] = make([]elastic.Bulk, len(documents[p]))
		for i := range documents[p] {
			for _, d := range documents[p][i] {
				requests[p][i].Add(string(d.id), int64(d.version), d.body)
			}
		}
	}

	began := time.Now()
	err := each(ctx, len(requests), func(ctx context.Context, p int) error {
		for i := range requests[p] {
			failures, err := requests[p][i].Send(ctx, client, index)
			if err != nil {
				return err
			}
			if len(failures) > 0 {
				return fmt.Errorf("%d %w", failures[0].Status, failures[0].Error)
			}
		}

		return nil
	})
	return time.Since(began), err
}
