// Package topictest gives a test the topic of another team, in an in-memory Kafka.
package topictest

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Name is the name of the topic.
const Name = "theirs"

// Topic is the topic. Its methods end the test if they fail.
type Topic struct {
	// Options connect a client to the brokers.
	Options []kgo.Opt

	t        *testing.T
	producer *kgo.Client
}

// New starts two brokers with the topic, until the test ends.
func New(t *testing.T, partitions int32) *Topic {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2))
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(cluster.Close)
	topic := &Topic{t: t, Options: []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...)}}
	topic.Create(partitions)
	return topic
}

func (x *Topic) must(err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// NewClient returns a client that writes to the topic by default, and is closed when the test ends.
func (x *Topic) NewClient(options ...kgo.Opt) *kgo.Client {
	client, err := kafkaclient.New(append(append(options, x.Options...), kgo.DefaultProduceTopic(Name))...)
	x.must(err)
	x.t.Cleanup(client.Close)
	return client
}

// reconnect replaces the producer, so that it has no outdated metadata.
func (x *Topic) reconnect() {
	x.producer = x.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(64<<10))
}

// Create creates the topic after Delete.
func (x *Topic) Create(partitions int32) {
	x.reconnect()
	x.must(foreigntopic.CreateForDevelopment(x.t.Context(), x.producer, Name, partitions))
}

// Delete deletes the topic.
func (x *Topic) Delete() {
	_, err := kadm.NewClient(x.producer).DeleteTopic(x.t.Context(), Name)
	x.must(err)
}

// ID returns the topic's ID.
func (x *Topic) ID() [16]byte {
	described, err := foreigntopic.Describe(x.t.Context(), x.producer, Name, foreigntopic.Read)
	x.must(err)
	return described.ID
}

// Write writes records to the partitions that they name.
func (x *Topic) Write(records ...*kgo.Record) {
	x.must(x.producer.ProduceSync(x.t.Context(), records...).FirstErr())
}

// Grow raises the number of partitions.
func (x *Topic) Grow(partitions int) {
	responses, err := kadm.NewClient(x.producer).UpdatePartitions(x.t.Context(), partitions, Name)
	x.must(errors.Join(err, responses.Error()))
	x.reconnect()
}

// Expire deletes the records before an offset, as retention does.
func (x *Topic) Expire(partition int32, before int64) {
	var offsets kadm.Offsets
	offsets.AddOffset(Name, partition, before, -1)
	responses, err := kadm.NewClient(x.producer).DeleteRecords(x.t.Context(), offsets)
	x.must(errors.Join(err, responses.Error()))
}
