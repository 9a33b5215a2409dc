package store

import (
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/jobqueue"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Record is a record of an inbound topic.
type Record struct {
	TopicID [16]byte
	Kafka   *kgo.Record
	// ReadAgain is true if an operator has made the inbound read the record again.
	ReadAgain bool
	// StoredAt is when the record became a job, or zero.
	StoredAt time.Time
	// IsReviewed is true if an operator has retried the record, although another record with its ID was dropped.
	IsReviewed bool
}

// Identity distinguishes the record from all other records. The offset is not enough, because a partition that has lost
// records gives their offsets to new ones. These have a later leader epoch or, without an election, another timestamp.
func (r *Record) Identity() string {
	return fmt.Sprintf("%x/%d/%d/%d/%d",
		r.TopicID, r.Kafka.Partition, r.Kafka.Offset, r.Kafka.LeaderEpoch, r.Kafka.Timestamp.UnixMilli())
}

// identityPrefix begins the identities of all records of a topic.
func identityPrefix(topicID [16]byte) string { return fmt.Sprintf("%x/", topicID) }

// OrderKey is the same for the records of the named inbound that have the same key. A record without a key has an order
// key of its own.
func (r *Record) OrderKey(inbound string) string {
	if len(r.Kafka.Key) == 0 {
		return jobs.NewOrderKey(inbound, "p"+r.Identity())
	}

	return jobs.NewOrderKey(inbound, "k"+string(r.Kafka.Key))
}

// maxShownKeyBytes is how much of a record's key operators see in lists.
const maxShownKeyBytes = 200

// Job returns the job of a record that begins to wait.
func (r *Record) Job(inbound string, now time.Time) jobs.Row {
	copied := jobqueue.CopyOf(r.Kafka)
	copied.Topic = r.Kafka.Topic
	copied.TopicID = r.TopicID[:]
	copied.Epoch = r.Kafka.LeaderEpoch
	copied.Timestamp = r.Kafka.Timestamp.UnixMilli()
	quotedKey := strconv.Quote(string(r.Kafka.Key[:min(len(r.Kafka.Key), maxShownKeyBytes)]))

	return jobs.Row{
		Subject: jobs.Subject{
			Input:     r.Identity(),
			Source:    jobs.SourceRecords,
			Partition: r.Kafka.Partition,
			Offset:    r.Kafka.Offset,
		},
		OrderKey:  r.OrderKey(inbound),
		Key:       quotedKey[1 : len(quotedKey)-1],
		Record:    jobqueue.Encode(copied),
		ReadAgain: r.ReadAgain,
		State:     jobs.Waiting,
		Since:     now,
		CreatedAt: now,
	}
}

// RecordOf returns the record of a waiting job. Errors wrap event.ErrCorrupt.
func RecordOf(job *jobs.Row) (record Record, err error) {
	// A job that needs a review can wait only if an operator has retried it as reviewed.
	record = Record{ReadAgain: job.ReadAgain, StoredAt: job.CreatedAt, IsReviewed: job.NeedsReview}
	record.Kafka, record.TopicID, err = jobqueue.Decode(job)
	return record, err
}
