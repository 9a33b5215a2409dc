package readmodel

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/topology"
)

// Source is a kind of topic of an aggregate type.
type Source string

// The sources that a projection can read. Projection.AllOutcomes and WantsOutcome select among the outcomes.
const (
	Events   Source = "events"
	Outcomes Source = "outcomes"
)

// Partition is a partition of a topic that a projection reads.
type Partition struct {
	// Aggregate is the aggregate type or boundary to which the topic belongs.
	Aggregate string
	Source    Source
	Topic     string
	// TopicID distinguishes a topic from a later topic with the same name. It also changes when the topic is recovered
	// after a loss of records (topology.Recovery.LogID).
	TopicID [16]byte
	Number  int32
}

// String returns, for example, "order.events/3".
func (p Partition) String() string {
	return fmt.Sprintf("%s.%s/%d", p.Aggregate, p.Source, p.Number)
}

// Checkpoint is how far a projection has processed a partition, according to its store. The zero Checkpoint is the
// start.
type Checkpoint struct {
	// TopicID is the Partition.TopicID of the log to which the offsets refer.
	TopicID [16]byte
	// Next is the offset to read next.
	Next int64
	// CommandOffset is the offset of the last command whose last event has been applied, or -1 if there is none.
	CommandOffset int64
	// Seek is an operator's last seek. Only subscribers have seeks.
	Seek topology.Seek
	// Epochs is one more than the leader epoch of the last record that was read, or 0 if that is not known. It reveals
	// a loss of that record even after the log has grown beyond Next again (KIP-320).
	Epochs int32
}

// AdvancePast moves the checkpoint to the offset after a record.
func (c *Checkpoint) AdvancePast(rec *kgo.Record) {
	c.Next = rec.Offset + 1
	c.Epochs = rec.LeaderEpoch + 1
}

// LeaderEpoch returns the leader epoch of the last record that was read, or -1 if that is not known.
func (c Checkpoint) LeaderEpoch() int32 { return c.Epochs - 1 }

// In returns the checkpoint as an offset of a partition.
func (c Checkpoint) In(topic string, partition int32) kadm.Offset {
	return kadm.Offset{Topic: topic, Partition: partition, At: c.Next, LeaderEpoch: c.LeaderEpoch()}
}
