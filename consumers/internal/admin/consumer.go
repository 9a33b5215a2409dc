package admin

import (
	"cmp"
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Consumer is a consumer of any kind, as operators see it. Its methods work on the state in Kafka and PostgreSQL, so
// the consumer may run in another process, or nowhere. They are safe for concurrent use.
//
// A method that does not apply to a kind returns an error that wraps event.ErrInvalid, and says what to do instead.
// A consumer that keeps its jobs outside of package jobqueue also implements JobSource.
type Consumer interface {
	Name() string
	Kind() consumerinfo.Kind
	// RetainedGroups returns the consumer groups whose offsets must be kept during a pause, and deleted with the
	// consumer.
	RetainedGroups() []consumerstate.Group
	// Status measures the progress. Admin completes the name, the kind, the state, the pause and the total lag, and the
	// problem unless it is set. With an error, Status returns what it knows: the other numbers are operator.Unknown,
	// and the state is operator.StateUnknown if the consumer may be running.
	Status(context.Context, *Measurement) (operator.ConsumerStatus, error)
	// Seek moves the consumer's position, or only plans that.
	Seek(context.Context, seek.Request) (operator.SeekPlan, error)
	// Forget deletes the state of a consumer that was removed from the program, except for its RetainedGroups. No
	// process runs the consumer.
	Forget(context.Context) error
}

// Report is the state of a consumer in the process that runs it, for the metrics.
type Report struct {
	// Problem is the reason why the consumer, or one of its partitions, does not advance. It is usually "".
	Problem string
	// RebuildProblem is the reason why the version that is being built does not become active, or "".
	RebuildProblem string
	// HasAbandonedVersion is true if another release has requested a version that no process updates. Only the metrics
	// use it. Consumer.Status already explains such a version, so a RebuildProblem would report it twice.
	HasAbandonedVersion bool
	// DeadLetters and Waiting count the jobs in these states.
	DeadLetters, Waiting int
	// FailingKeys contains the oldest failing keys of each partition of a subscriber.
	FailingKeys []jobs.FailingKey
	// Foreign counts the skipped records that cqrsflow did not write.
	Foreign int64
	// Ordered is true if all partitions wait for the slowest one.
	Ordered    bool
	Partitions []PartitionReport
}

// AnyProblem returns one of the problems, or "".
func (r Report) AnyProblem() string { return cmp.Or(r.Problem, r.RebuildProblem) }

// PartitionReport is the progress of a consumer in a partition.
type PartitionReport struct {
	// Version is 0 for a consumer without versions.
	Version int
	// Aggregate is empty for a foreign topic, whose Source is Records.
	Aggregate string
	Source    readmodel.Source
	Partition int32
	// Next is the offset of the next record, and Lag the number of records from there to the end.
	Next, Lag int64
	// AppliedThrough is the recorded time of the last event, or zero if that is not known.
	AppliedThrough time.Time
}

// Records is the source of a foreign topic's partitions.
const Records readmodel.Source = "records"
