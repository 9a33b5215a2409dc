//go:build full

package robustness_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const smallOrder = `{"customer":"ada","lines":[{"sku":"cd","quantity":1,"price":{"amount":"1.00","currency":"USD"}}]}`

// emptyLines returns an order with n empty lines, each of which takes about 100 bytes when it is decoded.
func emptyLines(n int) string {
	return `{"customer":"eve","lines":[` + strings.Repeat("{},", n-1) + "{}]}"
}

// The process has the chart's memory limit. All orders are in one partition, so the other caller's command has to wait
// for the oversized ones.
func TestNoInputExhaustsTheMemory(t *testing.T) {
	containers.Require(t)
	broker, _ := harness.StartEmbedded(t) // unlike a real broker, it needs no memory to accept these batches
	servers := harness.Servers{Brokers: broker, Postgres: containers.Postgres(t).URL}
	system := harness.NewSystem(t, servers, "CQRSFLOW_PARTITIONS=1")
	process := system.Limited(t, 1<<30, "api,command")
	process.Start(t)
	process.AwaitReady(t, harness.Timeout)

	orders := 0
	requireAnswer := func(input string) {
		t.Helper()
		orders++
		began := time.Now()
		response := system.Do(t, http.MethodPost, fmt.Sprintf("/v1/orders/o-%d/place", orders), smallOrder)
		took := time.Since(began)
		require.NoError(t, process.Ended(t.Context()), input)
		require.Equal(t, http.StatusOK, response.Status, "%s: %s", input, response)
		t.Logf("%s: the other command took %v; the peak is %d MiB", input, took, process.Peak()>>20)
		assert.Less(t, took, 5*time.Second, input)
	}
	requireAnswer("no input")

	for _, input := range []struct {
		name, path, body string
		requests         int
	}{
		{"40 bodies of 315,000 lines", "/v1/orders/big/place", emptyLines(315_000), 40},
		{"40 bodies of 100,000 lines", "/v1/orders/big/place", emptyLines(100_000), 40},
		{"500 bodies below 64 KiB", "/v1/orders/big/place", emptyLines(21_000), 500},
		{
			"40 batches of 315,000 lines", "/v1/commands",
			`{"aggregate":"order","id":"big","command":"place","data":` + emptyLines(315_000) + "}", 40,
		},
	} {
		contentType := "Content-Type: application/json"
		if input.path == "/v1/commands" {
			contentType = "Content-Type: application/x-ndjson"
		}

		var flood errgroup.Group
		answered := make(chan struct{}, input.requests)
		for range input.requests {
			flood.Go(func() error {
				_, err := harness.Request(t.Context(), http.MethodPost, system.API+input.path, input.body, contentType)
				answered <- struct{}{}
				return err
			})
		}

		<-answered // the flood has reached the process
		requireAnswer(input.name)
		require.NoError(t, flood.Wait(), input.name)
		requireAnswer("after " + input.name)
	}

	client := system.Kafka(t, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ManualFlushing(),
		kgo.ProducerBatchMaxBytes(200<<20), kgo.BrokerMaxWriteBytes(256<<20), kgo.MaxBufferedRecords(2_000_000))
	send := func(count int, record kgo.Record) {
		t.Helper()
		sent := kgo.AbortingFirstErrPromise(client)
		record.Topic = system.Topic("order.commands")
		for range count {
			client.Produce(t.Context(), new(record), sent.Promise())
		}

		require.NoError(t, client.Flush(t.Context()))
		require.NoError(t, sent.Err())
	}
	place := func(contentType string, value []byte) kgo.Record {
		return kgo.Record{Key: []byte("big"), Value: value, Headers: []kgo.RecordHeader{
			{Key: "ce_type", Value: []byte("order.v1.PlaceOrder")}, {Key: "content-type", Value: []byte(contentType)},
		}}
	}
	const json, protobuf = "application/json", "application/protobuf"
	for _, input := range []struct {
		name             string
		batches, records int
		record           kgo.Record
	}{
		{"60 MB of JSON", 1, 1, place(json, []byte(emptyLines(20_000_000)))},
		{"30 million headers", 1, 1, kgo.Record{Headers: make([]kgo.RecordHeader, 30_000_000)}},
		{"a batch of 135 MB", 1, 150, place(json, bytes.Repeat([]byte(" "), 900_000))},
		{"40 batches of 15 MB", 40, 1, place(json, bytes.Repeat([]byte(" "), 15_000_000))},
		{"40 records of 315,000 lines", 1, 40, place(json, []byte(emptyLines(315_000)))},
		{"40 records of 450,000 lines", 1, 40, place(protobuf, bytes.Repeat([]byte("\x12\x00"), 450_000))},
	} {
		for range input.batches {
			send(input.records, input.record)
		}

		requireAnswer(input.name)
	}

	// Each of these records gets an outcome, so the other command waits for them as for any backlog.
	const million = 1_000_000
	send(million, kgo.Record{})
	admin := kadm.NewClient(client)
	poll.Within(t, 5*time.Minute, "a million records have outcomes", func() bool {
		require.NoError(t, process.Ended(t.Context()))
		ends, err := admin.ListCommittedOffsets(t.Context(), system.Topic("order.outcomes"))
		require.NoError(t, err)
		return ends[system.Topic("order.outcomes")][0].Offset > million
	})
	requireAnswer("a million records")

	require.NoError(t, process.Terminate(t.Context()))
	send(1, place(json, []byte(emptyLines(20_000_000))))
	process.Start(t)
	process.AwaitReady(t, harness.Timeout)
	requireAnswer("60 MB of JSON before a start")
}
