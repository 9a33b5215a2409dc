//go:build integration || full

package random_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

const (
	// fillerHeader gives a bulk command its size and its compressibility. cqrsflow ignores it.
	fillerHeader = "test-filler"
	// bulkInfix is in the ref, and so in the ID, of each bulk command.
	bulkInfix = "/bulk/"
	// longBulk is the largest number of commands. With largeFiller, they take 40 MB when they are decompressed.
	longBulk                 = 160
	usualFiller, largeFiller = 200, 250_000
)

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// bulk describes how another team's Kafka client sends a series of commands.
type bulk struct {
	codec               string
	commands, batchSize int
	// filler is the size of each command's fillerHeader, in bytes.
	filler         int
	isCompressible bool
	// transaction is "none", "committed" or "aborted".
	transaction string
}

func bulkOf(s step) bulk {
	random := rand.New(rand.NewPCG(uint64(s.at), uint64(s.choice)))
	b := bulk{
		codec:          pick(random, "none", "gzip", "snappy", "lz4", "zstd"),
		commands:       pick(random, 10, longBulk, longBulk),
		batchSize:      pick(random, 1, 7, 40, longBulk),
		filler:         usualFiller,
		isCompressible: pick(random, true, true, false),
		transaction:    pick(random, "none", "committed", "committed", "aborted"),
	}

	// Other large batches would exceed the limit of the brokers.
	staysSmall := b.isCompressible && b.codec != "none" && b.codec != "snappy"
	if staysSmall && pick(random, false, true) {
		b.commands = longBulk
		b.filler = largeFiller
	}

	return b
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

func (b bulk) newFiller() []byte {
	if b.isCompressible {
		return bytes.Repeat([]byte("a"), b.filler)
	}

	filler := make([]byte, b.filler)
	for i := range filler {
		filler[i] = byte(rand.Uint32())
	}

	return filler
}

// sendBulk publishes many commands as the tenant's billing service, which does not wait for their outcomes.
func (r *run) sendBulk(s step) {
	b := bulkOf(s)
	r.logf("%s sends %+v", s.ref(), b)

	r.restoring.RLock() // a restore would invalidate the signatures
	defer r.restoring.RUnlock()
	var records []*kgo.Record
	for i := range b.commands {
		records = append(records, r.bulkCommand(s, b, i))
	}

	err := r.produceBulk(s, b, records)
	if r.journal.read().performedAny("broker") {
		// The transaction may have either result. The law of the outcomes reads the topic, which tells.
		r.logFailure("a bulk", err)
		return
	}

	r.must(err)
}

// bulkCommand records a command in the journal, and returns it. Only the first and the last one are covered by the
// balance, because each event causes work for all consumers and laws.
func (r *run) bulkCommand(s step, b bulk, i int) *kgo.Record {
	const uncovered = -1_000_000
	to := account(s.tenantName(), s.accountName(i))
	command := &bankv1.Adjust{Ref: fmt.Sprint(s.ref(), bulkInfix, i), Amount: uncovered}
	if i == 0 || i == b.commands-1 {
		command.Amount = 1
	}

	switch {
	case b.transaction == "aborted":
		r.journal.record(func(f *facts) { f.abortedCommands = append(f.abortedCommands, command.Ref) })
	case command.Amount > 0:
		r.addCall(call{stream: to, event: &bankv1.Credited{Ref: command.Ref, Amount: command.Amount}})
	}

	record := r.commandRecord(r.serviceCommand(to, command, to.tenant))
	record.Headers = append(record.Headers, kgo.RecordHeader{Key: fillerHeader, Value: b.newFiller()})
	return record
}

// produceBulk writes the records with a new client.
func (r *run) produceBulk(s step, b bulk, records []*kgo.Record) error {
	options := []kgo.Opt{
		kgo.SeedBrokers(r.brokers...), kgo.DisableClientMetrics(), kgo.ManualFlushing(),
		kgo.ProducerBatchCompression(codecs[b.codec]), kgo.ProducerBatchMaxBytes(64 << 20),
	}
	isTransactional := b.transaction != "none"
	if isTransactional {
		options = append(options, kgo.TransactionalID("billing-"+s.ref()))
	}

	client, err := kafkaclient.New(options...)
	if err != nil {
		return err
	}
	defer client.Close()

	if !isTransactional {
		return r.produceBatches(client, records, b.batchSize)
	}

	if err := client.BeginTransaction(); err != nil {
		return err
	}

	err = r.produceBatches(client, records, b.batchSize)
	commits := err == nil && b.transaction == "committed"
	return errors.Join(err, client.EndTransaction(r.ctx, kgo.TransactionEndTry(commits)))
}

func (r *run) produceBatches(client *kgo.Client, records []*kgo.Record, batchSize int) error {
	for batch := range slices.Chunk(records, batchSize) {
		var delivery kgo.FirstErrPromise
		for _, record := range batch {
			client.Produce(r.ctx, record, delivery.Promise())
		}

		if err := client.Flush(r.ctx); err != nil {
			return err
		}

		if err := delivery.Err(); err != nil {
			return err
		}
	}

	return nil
}
