package consumeradmin

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

// Consumer is a consumer of any kind, as operators see it. Its methods work on the state in Kafka and PostgreSQL, so
// the consumer may run in another process, or nowhere. They are safe for concurrent use.
//
// A method that does not apply to a kind returns an error that wraps event.ErrInvalid, and says what to do instead.
type Consumer interface {
	Name() string
	Kind() contract.Kind
	// Groups returns the consumer groups whose offsets must be kept during a pause, and deleted with the consumer.
	Groups() []consumerstate.Group
	// Status measures the progress. Admin completes the name, the kind, the state, the pause and the total lag, and the
	// problem unless it is set.
	Status(context.Context, *Measurement) (pipelineapi.Consumer, error)
	// DeadLetters lists all dead letters.
	DeadLetters(context.Context) ([]DeadLetter, error)
	// Retry and Drop act on the selected dead letters, and return their number.
	Retry(context.Context, DeadLetterRequest) (int, error)
	Drop(context.Context, DeadLetterRequest) (int, error)
	// Seek moves the consumer's position, or only plans that.
	Seek(context.Context, seek.Request) (seek.Plan, error)
	// Forget deletes the state of a consumer that was removed from the program, except for its Groups. No process runs
	// the consumer.
	Forget(context.Context) error
}

// RecordConsumer is a Consumer whose dead letters are copies of foreign records. They have numbers instead of streams.
type RecordConsumer interface {
	Consumer
	// Record returns a dead letter or a waiting record. The error wraps event.ErrNotFound if there is none.
	Record(ctx context.Context, number int64) (RecordCopy, error)
}

// RecordCopy is the stored copy of a record of an inbound topic.
type RecordCopy struct {
	pipelineapi.InboundRecord
	Topic string `json:"topic"`
	// Timestamp is in Unix milliseconds.
	Timestamp int64          `json:"timestamp"`
	KeyBytes  []byte         `json:"keyBytes"`
	Value     []byte         `json:"value"`
	Headers   []RecordHeader `json:"headers,omitempty"`
}

// RecordHeader is a header of a RecordCopy.
type RecordHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// Report is the state of a consumer in the process that runs it, for the metrics.
type Report struct {
	// Problem is the reason why the consumer, or one of its partitions, does not advance. It is usually "".
	Problem string
	// DeadLetters counts the dead-lettered streams, commands and records. Waiting counts the waiting events and
	// records.
	DeadLetters, Waiting int
	// FailingKeys contains the oldest failing keys of each partition of a subscriber.
	FailingKeys []runner.FailingKey
	// Foreign counts the skipped records that cqrsflow did not write.
	Foreign int64
	// Ordered is true if all partitions wait for the slowest one.
	Ordered    bool
	Partitions []PartitionReport
}

// PartitionReport is the progress of a consumer in a partition.
type PartitionReport struct {
	// Version is 0 for a consumer without versions.
	Version int
	// Aggregate is empty for a foreign topic, whose Source is Records.
	Aggregate string
	Source    runner.Source
	Partition int32
	// Next is the offset of the next record, and Lag the number of records from there to the end.
	Next, Lag int64
	// AppliedThrough is the recorded time of the last event, or zero if that is not known.
	AppliedThrough time.Time
}

// Records is the source of a foreign topic's partitions.
const Records runner.Source = "records"

// DeadLetter is a dead letter in the API of the operations port.
type DeadLetter struct {
	Consumer  string          `json:"consumer"`
	Version   int             `json:"version"`
	Aggregate string          `json:"aggregate"`
	Stream    event.StreamKey `json:"stream"`
	// Record and Key replace Aggregate and Stream for an inbound topic: the number of the copy, and the record's key.
	Record int64  `json:"record,omitempty"`
	Key    string `json:"key,omitempty"`
	// Source, Partition and Offset locate the record in Kafka.
	Source    runner.Source `json:"source"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	// CommandID and Command, which is a type, are set for a reactor's command. Cause is the position of its event.
	CommandID string         `json:"commandId,omitempty"`
	Command   string         `json:"command,omitempty"`
	Cause     event.Position `json:"cause,omitzero"`
	// Reason is the error message, and Attempts is the number of failed attempts.
	Reason   string `json:"reason"`
	Attempts int    `json:"attempts"`
	// Unverified is true for a reactor's command that may be forged.
	Unverified bool `json:"unverified,omitempty"`
	// Retry is true if the event is marked for a retry. The worker of the event's partition runs the retry.
	Retry          bool      `json:"retry"`
	DeadLetteredAt time.Time `json:"deadLetteredAt"`
}

// DeadLetterRequest selects the dead letters of one stream, or of the whole consumer if Stream is empty.
type DeadLetterRequest struct {
	Consumer  string          `json:"consumer"`
	Aggregate string          `json:"aggregate"`
	Stream    event.StreamKey `json:"stream"`
	// Record selects one record of an inbound topic.
	Record int64 `json:"record,omitempty"`
	// All confirms that all dead letters are meant. Unverified selects only the commands that may be forged. Waiting,
	// which needs All, also drops all waiting events or records.
	All        bool `json:"all,omitempty"`
	Unverified bool `json:"unverified,omitempty"`
	Waiting    bool `json:"waiting,omitempty"`
}

// NoDeadLetters implements the methods of Consumer for dead letters, for a kind that has none.
type NoDeadLetters struct{}

// DeadLetters implements Consumer.
func (NoDeadLetters) DeadLetters(context.Context) ([]DeadLetter, error) { return nil, nil }

// Retry implements Consumer.
func (NoDeadLetters) Retry(context.Context, DeadLetterRequest) (int, error) { return 0, nil }

// Drop implements Consumer.
func (NoDeadLetters) Drop(context.Context, DeadLetterRequest) (int, error) { return 0, nil }
