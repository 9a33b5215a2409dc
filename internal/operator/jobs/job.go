// Package jobs is the model of unfinished work, and of the operations with which operators change it (ADR 65).
// It does no I/O.
//
// A job is an input that a consumer has read, but not finished. It has these transitions:
//
//	waiting → done, waiting or dead   by a call (call.go)
//	dead    → waiting or dropped      by an operator (verb.go)
//	waiting → dropped                 by an operator, only while the consumer is paused
//
// # Invariants
//
//   - The ID of a job follows from its consumer and its input, so it never names other work.
//   - A job gets a new revision when it dies, and when a verb has been applied to it.
//   - A verb is recorded before it is applied. Of the verbs that name the same revision, only the first one applies
//     (ledger.go). That depends only on the order of the records, so every process agrees, also after a loss.
package jobs

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// ID identifies a job, such as "payouts:k3j5w2qhx7m4a6bd".
type ID string

const idBytes = 10

var idEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewID returns the ID of a consumer's job for an input. The derivation must never change, because drops refer to it.
func NewID(consumer, input string) ID {
	sum := sha256.Sum256([]byte(input))
	return ID(consumer + ":" + idEncoding.EncodeToString(sum[:idBytes]))
}

// ParseID returns an error that wraps event.ErrInvalid if a text is no ID.
func ParseID(text string) (ID, error) {
	consumer, digest, _ := strings.Cut(text, ":")
	if decoded, err := idEncoding.DecodeString(digest); err != nil || len(decoded) != idBytes || consumer == "" {
		return "", fmt.Errorf("%w: %.100q is not the ID of a job, such as payouts:k3j5w2qhx7m4a6bd; `jobs list` shows "+
			"the IDs", event.ErrInvalid, text)
	}

	return ID(text), nil
}

// Consumer returns the name of the job's consumer.
func (id ID) Consumer() string {
	consumer, _, _ := strings.Cut(string(id), ":")
	return consumer
}

// State is what a job is waiting for.
type State string

// The states of a job. A job that is done no longer exists, but that of a subscriber leaves a Finished.
const (
	// Waiting means that the job is attempted without an operator.
	Waiting State = "waiting"
	// Blocked is how a waiting job is shown while an earlier job of its stream is dead.
	Blocked State = "blocked"
	// Dead means that an operator must retry or drop the job.
	Dead State = "dead"
	// Dropped is final.
	Dropped State = "dropped"
)

// The values of Subject.Source.
const (
	SourceEvents   = "events"
	SourceOutcomes = "outcomes"
	SourceCommands = "commands"
	SourceRecords  = "records"
)

// Ref names a job as an operator has seen it.
type Ref struct {
	ID       ID     `json:"id" example:"payouts:k3j5w2qhx7m4a6bd"`
	Revision string `json:"revision,omitempty" doc:"Changes when the job dies or is retried."`
}

// Subject says what a job is about. It has no personal data, because operations keep it forever.
type Subject struct {
	Input     string          `json:"input" doc:"Identifies the event, command or record."`
	Source    string          `json:"source" enum:"events,outcomes,commands,records"`
	Log       string          `json:"log,omitempty" doc:"The aggregate type or boundary of the stream."`
	Stream    event.StreamKey `json:"stream,omitempty" doc:"The key in that log. For a record, its command's stream."`
	Type      string          `json:"type,omitempty" doc:"The type of the event or command, if it is known."`
	CommandID string          `json:"commandId,omitempty"`
	Partition int32           `json:"partition"`
	Offset    int64           `json:"offset"`
}

// SubjectOf returns the subject of an event.
func SubjectOf(e *event.Envelope) Subject {
	return Subject{
		Input:     e.IdempotencyKey(),
		Source:    SourceEvents,
		Log:       e.Address().Log(),
		Stream:    e.Key(),
		Type:      e.Type,
		Partition: e.Partition,
		Offset:    e.Offset,
	}
}

// Address returns the address of the stream. It is the zero value for a record that has not become a command.
func (s Subject) Address() event.Address { return s.Stream.In(s.Log) }

// StreamName returns the stream as [TENANT/]AGGREGATE/ID, or "" if there is none.
func (s Subject) StreamName() string {
	if s.Stream == "" {
		return ""
	}

	return s.Address().String()
}

// ParseStreamName is the inverse of StreamName. The result has no boundary.
func ParseStreamName(name string) event.Address {
	var address event.Address
	if strings.Count(name, "/") > 1 {
		address.Tenant, name, _ = strings.Cut(name, "/")
	}

	aggregate, id, _ := strings.Cut(name, "/")
	address.Aggregate, address.Stream = aggregate, event.StreamID(id)
	return address
}

// Job is a job of any kind of consumer, as operators see it.
type Job struct {
	Ref
	Subject
	Consumer    string         `json:"consumer"`
	Version     int            `json:"version,omitempty" doc:"The version of a read model."`
	State       State          `json:"state" enum:"waiting,blocked,dead,dropped"`
	Paused      bool           `json:"paused,omitempty" doc:"True if the consumer is paused."`
	Key         string         `json:"key,omitempty" doc:"A subscriber's retry key, or the escaped key of a record."`
	Cause       event.Position `json:"cause,omitzero" doc:"The event that has caused a reactor's command."`
	Attempts    int            `json:"attempts" doc:"Number of failed attempts, without running and interrupted ones."`
	Error       string         `json:"error,omitempty" doc:"The error of the last attempt."`
	Since       time.Time      `json:"since" doc:"When the job entered its state."`
	DueAt       *time.Time     `json:"dueAt,omitempty" doc:"The earliest time of the next retry."`
	NeedsReview bool           `json:"needsReview,omitempty" doc:"True if the job can only be retried alone."`
	Drop        *Action        `json:"drop,omitempty" doc:"Who has dropped the job, and why."`
	// IsRejection is true for a reactor's command that its handler has rejected. Such a job has no personal data.
	IsRejection bool `json:"-"`
}

// Counts contains the numbers of unfinished jobs by state.
type Counts struct{ Waiting, Blocked, Dead int }

// Include counts one more job in a state. It ignores a dropped job.
func (c *Counts) Include(state State) {
	switch state {
	case Waiting:
		c.Waiting++
	case Blocked:
		c.Blocked++
	case Dead:
		c.Dead++
	}
}

// Total returns the number of unfinished jobs.
func (c Counts) Total() int { return c.Waiting + c.Blocked + c.Dead }

// Details is a job with its history.
type Details struct {
	Job        *Job     `json:"job,omitempty" doc:"Absent if the job is done or was lost."`
	Operations []Action `json:"operations" doc:"The verbs that have applied to it, oldest first." nullable:"false"`
	Record     *Record  `json:"record,omitempty" doc:"The copy of an inbound topic's record."`
	// Finished and Job are both set while a finished job is being repeated.
	Finished []Finished `json:"finished,omitempty" doc:"When a subscriber has finished the job, latest first."`
}

// Record is the copy of a Kafka record.
type Record struct {
	Topic     string   `json:"topic,omitempty"`
	TopicID   []byte   `json:"topicId,omitempty"`
	Epoch     int32    `json:"epoch,omitempty"`
	Timestamp int64    `json:"timestamp,omitempty" doc:"In Unix milliseconds."`
	Key       []byte   `json:"key"`
	Value     []byte   `json:"value"`
	Headers   []Header `json:"headers,omitempty"`
}

// Header is a header of a Record. Its key need not be text.
type Header struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
}
