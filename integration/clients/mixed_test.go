//go:build integration || full

package clients_test

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// hugeBatch is the number of commands in the largest batch.
const hugeBatch = 110_000

func TestMixedTrafficFromLibrdkafka(t *testing.T) {
	t.Parallel()
	checkMixedTraffic(t, newShop(t), sendWithKcat)
}

func TestMixedTrafficFromJava(t *testing.T) {
	testmode.RequireFull(t)
	checkMixedTraffic(t, newShop(t), javaSender(t))
}

// Brokers accept a batch that has further bytes after its gzip stream, because they stop reading at its last record.
func TestPaddedGzipBatch(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	s.send(t, sendWithKcat, shipment{name: "before the batch", codec: "none", batchSize: 5, load: orders(5, prose)})
	s.send(t, sendPaddedGzip, shipment{name: "the padded batch", codec: "gzip", batchSize: 5, load: orders(5, prose)})
	s.send(t, sendWithKcat, shipment{name: "after the batch", codec: "gzip", batchSize: 5, load: orders(5, prose)})

	s.Serve(t, "command,project").AwaitReady(t)
	s.awaitDecisions(t)
	s.check(t)
}

// checkMixedTraffic kills the process in the middle of a backlog, and sends further commands when it has caught up.
func checkMixedTraffic(t *testing.T, s *shop, client sender) {
	s.send(t, client, backlog()...)
	s.send(t, client, abortedTails("the backlog")...)

	process := s.Serve(t, "command,project")
	process.AwaitReady(t)
	s.awaitOffsets(t, map[int32]int64{0: hugeBatch / 4})
	require.NoError(t, process.Kill9())
	assert.Less(t, s.groupOffsets(t)[0], s.decidedOffsets()[0], "the kill must come before the end of the backlog")

	process.Start(t)
	process.AwaitReady(t)
	s.awaitDecisions(t)

	for partition := range int32(shopPartitions) {
		s.send(t, client, shipment{
			name: "after an aborted tail", partition: partition, codec: "lz4", batchSize: 10, load: orders(20, prose),
		})
	}

	s.send(t, client, abortedTails("the topic")...)
	s.awaitDecisions(t)
	s.check(t)
}

// backlog returns the shipments that wait when the process starts. Most commands are payments, which are cheap.
func backlog() []shipment {
	all := []shipment{
		{name: "before the huge batch", codec: "none", batchSize: 10, load: orders(20, prose)},
		{name: "a huge batch", codec: "zstd", batchSize: hugeBatch, load: payments(hugeBatch, 0)},
		{name: "after the huge batch", codec: "snappy", batchSize: 1000, load: payments(5000, 0)},
		{name: "an oversized record", codec: "zstd", batchSize: 3, load: oversizedPayment()},
		{name: "too many headers", codec: "none", batchSize: 2, load: paymentsWithHeaders(2, 1001)},
		{name: "too many compressed headers", codec: "gzip", batchSize: 2, load: paymentsWithHeaders(2, 1001)},

		// A reader that has sized its fetches for the first shipment gets all of the second one in one response.
		{name: "incompressible", partition: 1, codec: "none", batchSize: 10, load: orders(100, noise)},
		{name: "well compressible", partition: 1, codec: "zstd", batchSize: 50, load: payments(5000, 16<<10)},
	}

	for i, codec := range codecs {
		partition := int32(i % shopPartitions)
		all = append(all,
			shipment{name: "tiny batches", partition: partition, codec: codec, batchSize: 1, load: orders(20, prose)},
			shipment{
				name: "an aborted transaction", partition: partition, codec: codec, batchSize: 20,
				transaction: aborted, load: orders(60, prose),
			},
			shipment{
				name: "a committed transaction", partition: partition, codec: codec, batchSize: 100,
				transaction: committed, load: orders(200, noise),
			})
	}

	return all
}

// abortedTails returns an aborted transaction for each partition.
func abortedTails(of string) (all []shipment) {
	for partition := range int32(shopPartitions) {
		all = append(all, shipment{
			name: "the aborted tail of " + of, partition: partition, codec: "zstd", batchSize: 10,
			transaction: aborted, load: orders(20, prose),
		})
	}

	return all
}

// orders returns commands that each place a new order.
func orders(count int, notes func() string) load {
	const format = `{"customer":"ada","notes":%q,"lines":[{"sku":"cd-1","quantity":1,"total":%s}]}`
	l := load{commandType: "order.v1.PlaceOrder", streams: count}
	for range count {
		body := fmt.Sprintf(format, notes(), `{"amount":"9.00","currency":"USD"}`)
		l.commands = append(l.commands, command{body: body, want: accepted})
	}

	return l
}

func prose() string { return strings.Repeat("Please ring twice. ", 20) }

func noise() string {
	random := make([]byte, 1500)
	_, _ = rand.Read(random) // it never fails
	return base64.StdEncoding.EncodeToString(random)
}

// payments returns commands for a few orders that do not exist. Each body has the given number of spaces.
func payments(count, spaces int) load {
	payment := command{body: "{" + strings.Repeat(" ", spaces) + "}", want: "rejected order_not_found"}
	l := load{commandType: "order.v1.PayOrder", streams: 3}
	for range count {
		l.commands = append(l.commands, payment)
	}

	return l
}

// oversizedPayment returns a command of twenty times the size limit, between two ordinary ones.
func oversizedPayment() load {
	l := payments(3, 0)
	l.commands[1] = command{body: "{" + strings.Repeat(" ", 20<<20) + "}", want: malformed}
	return l
}

func paymentsWithHeaders(count, headers int) load {
	l := payments(count, 0)
	l.extraHeaders = headers
	for i := range l.commands {
		l.commands[i].want = malformed
	}

	return l
}
