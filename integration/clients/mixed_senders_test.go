//go:build integration || full

package clients_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// codecs has the names that the clients use, in the order of their numbers in the header of a batch.
var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// With these settings of a client, only the number of commands ends a batch.
const (
	maxBatchBytes = 32 << 20
	lingerMillis  = 50_000
)

// transaction is the way in which a sender ends its Kafka transaction.
type transaction string

const (
	noTransaction transaction = ""
	committed     transaction = "commit"
	aborted       transaction = "abort"
)

// shipment is what one run of a client sends to one partition.
type shipment struct {
	load
	name      string
	partition int32
	codec     string
	// batchSize is the number of commands in each batch. It divides the number of all commands.
	batchSize   int
	transaction transaction
}

func (s shipment) String() string {
	return fmt.Sprintf("%s (%s, partition %d)", s.name, s.codec, s.partition)
}

// load is a series of commands of one type.
type load struct {
	commandType string
	commands    []command
	// streams is the number of streams, which get the commands in turn.
	streams int
	// extraHeaders is the number of meaningless headers of each command.
	extraHeaders int
}

// command has no ce_id, so each record counts as a new command.
type command struct {
	body string
	// want is the expected outcome, followed by its code if it has one.
	want string
}

// sender writes the commands of a delivery to the commands topic.
type sender func(t *testing.T, s *shop, d delivery)

// lines returns a line KEY|BODY for each command.
func (d delivery) lines() string {
	var text strings.Builder
	for i, key := range d.keys() {
		fmt.Fprintf(&text, "%s|%s\n", key, d.commands[i].body)
	}

	return text.String()
}

// headers returns the headers of each command, in the form NAME=value.
func (d delivery) headers() []string {
	return append([]string{"ce_type=" + d.commandType}, slices.Repeat([]string{"x-extra=1"}, d.extraHeaders)...)
}

// sendWithKcat sends with librdkafka. kcat commits its transaction at the end of its input, and aborts it if it has
// been interrupted.
func sendWithKcat(t *testing.T, s *shop, d delivery) {
	settings := []string{
		"partitioner=murmur2_random", "enable.idempotence=true", "queue.buffering.max.messages=1000000",
		fmt.Sprint("batch.num.messages=", d.batchSize), fmt.Sprint("linger.ms=", lingerMillis),
		fmt.Sprint("batch.size=", maxBatchBytes), fmt.Sprint("message.max.bytes=", maxBatchBytes),
	}
	if d.transaction != noTransaction {
		settings = append(settings, "transactional.id="+s.Prefix+".checkout")
	}

	args := []string{"-P", "-b", s.Brokers, "-t", s.topic, "-K", "|", "-z", d.codec, "-m", "60"}
	for _, setting := range settings {
		args = append(args, "-X", setting)
	}

	for _, header := range d.headers() {
		args = append(args, "-H", header)
	}

	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	var stderr harness.Output
	kcat := exec.CommandContext(ctx, "kcat", args...)
	kcat.Stderr = &stderr
	stdin, err := kcat.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, kcat.Start())

	// kcat can hang instead of exiting, so the broker decides when the delivery is complete.
	defer func() {
		cancel()
		_ = kcat.Wait() // It has exited, or has just been killed.
		if t.Failed() {
			t.Logf("kcat, with %s: %s", d.name, &stderr)
		}
	}()

	// kcat reads whole blocks, and ignores empty lines. These make it send the last command before its input ends.
	_, err = io.WriteString(stdin, d.lines()+strings.Repeat("\n", 4096))
	require.NoError(t, err)

	if d.transaction == aborted {
		s.awaitEnd(t, d.partition, d.first+int64(len(d.commands)))
		require.NoError(t, kcat.Process.Signal(os.Interrupt))
	}

	require.NoError(t, stdin.Close())
	s.awaitEnd(t, d.partition, d.end())
}

// javaSender builds testdata/Send.java with the dependencies of the guide's example, which include Kafka's own client.
func javaSender(t *testing.T) sender {
	w := copyExample(t, "clients/java")
	source, err := os.ReadFile("testdata/Send.java")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(w.dir, "src/main/java/Send.java"), source, 0o600))
	launcher := installJava(t, w)

	return func(t *testing.T, s *shop, d delivery) {
		options := []string{
			"-Dbrokers=" + s.Brokers, "-Dtopic=" + s.topic, "-Dcodec=" + d.codec,
			"-Dtransaction=" + string(d.transaction), "-DtransactionalId=" + s.Prefix + ".checkout",
			fmt.Sprint("-DbatchSize=", d.batchSize), fmt.Sprint("-DbatchBytes=", maxBatchBytes),
			fmt.Sprint("-DlingerMillis=", lingerMillis),
		}
		w.run(t, slices.Concat(launcher, options, []string{"Send", harness.File(t, d.lines())}, d.headers())...)
	}
}

// The layout of a record batch, in bytes.
const (
	// lengthEnd is the end of the field with the length of the remainder.
	lengthEnd = 12
	// crcStart and crcEnd enclose the field with the checksum of the remainder.
	crcStart, crcEnd = 17, 21
)

// sendPaddedGzip sends one batch that has sixteen zero bytes after its gzip stream.
func sendPaddedGzip(t *testing.T, s *shop, d delivery) {
	var compressed bytes.Buffer
	stream := gzip.NewWriter(&compressed)
	for i, key := range d.keys() {
		record := kmsg.Record{
			OffsetDelta: int32(i), Key: []byte(key), Value: []byte(d.commands[i].body),
			Headers: []kmsg.Header{{Key: "ce_type", Value: []byte(d.commandType)}},
		}
		record.Length = int32(len(record.AppendTo(nil)) - 1) // the length 0 takes one byte
		_, err := stream.Write(record.AppendTo(nil))
		require.NoError(t, err)
	}

	require.NoError(t, stream.Close())
	compressed.Write(make([]byte, 16))

	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, Attributes: int16(slices.Index(codecs, "gzip")), FirstTimestamp: now, MaxTimestamp: now,
		PartitionLeaderEpoch: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(len(d.commands)), LastOffsetDelta: int32(len(d.commands) - 1), Records: compressed.Bytes(),
	}
	batch.Length = int32(len(batch.AppendTo(nil)) - lengthEnd)
	encoded := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(encoded[crcStart:], crc32.Checksum(encoded[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))

	topic := s.describeTopic(t)
	req := kmsg.NewPtrProduceRequest()
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: topic.Topic, TopicID: topic.ID,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: d.partition, Records: encoded}},
	}}
	resp, err := req.RequestWith(t.Context(), s.kafka.Broker(int(topic.Partitions[d.partition].Leader)))
	require.NoError(t, err)
	require.NoError(t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode), "the broker must accept the batch")
}

// requireBatches checks the codec and the size of the batches that the broker has stored. Clients silently send other
// batches than they were asked to, for example if they think that the broker lacks a codec.
func requireBatches(t *testing.T, s *shop, d delivery) {
	t.Helper()
	const codecBits = 0b111
	topic := s.describeTopic(t)
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = d.partition
	partition.FetchOffset = d.first
	partition.PartitionMaxBytes = maxBatchBytes
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{
		Topic: topic.Topic, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{partition},
	}}
	resp, err := req.RequestWith(t.Context(), s.kafka.Broker(int(topic.Partitions[d.partition].Leader)))
	require.NoError(t, err)

	stored := resp.Topics[0].Partitions[0].RecordBatches
	for range len(d.commands) / d.batchSize {
		var batch kmsg.RecordBatch
		require.NoError(t, batch.ReadFrom(stored), "a batch of %v", d)
		require.Equal(t, d.codec, codecs[batch.Attributes&codecBits], "the codec of a batch of %v", d)
		require.Equal(t, d.batchSize, int(batch.NumRecords), "the size of a batch of %v", d)
		stored = stored[lengthEnd+batch.Length:]
	}
}

func (s *shop) describeTopic(t *testing.T) kadm.TopicDetail {
	t.Helper()
	topics, err := s.admin.ListTopics(t.Context(), s.topic)
	require.NoError(t, err)
	require.NoError(t, topics.Error())
	return topics[s.topic]
}
