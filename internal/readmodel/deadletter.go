package readmodel

import (
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// DeadLetter is an entry of the dead-letter queue. It contains an event's place in the log, and the reason why the
// event was not applied.
type DeadLetter struct {
	Stream event.StreamKey
	Offset int64
	// CommandOffset is the offset of the event's command, as in a position. It is stored only with a new dead letter.
	CommandOffset int64
	Reason        string
	// Attempts counts the failed attempts. It is 0 for an event that has only waited behind another dead letter.
	Attempts       int
	DeadLetteredAt time.Time
	// Retry is set by an operator. The partition's worker then retries all dead letters of the stream.
	Retry bool
	// Dropped is set by an operator to skip the event permanently. The dead letter no longer blocks its stream, but
	// remains until the stream's next event has been applied across the gap (Batch.Gaps).
	Dropped bool
	// IsDependent is true if the sink has rejected the event with runner.ErrDependent.
	IsDependent bool
}

// RejectionError is a sink's error for an event that it rejects. The runner dead-letters the event and all later events
// of its stream.
type RejectionError struct {
	// Aggregate, Stream and Offset identify the event or, if Outcome is true, the outcome.
	Aggregate string
	Stream    event.StreamKey
	Offset    int64
	Outcome   bool
	Err       error
}

// Error implements error.
func (e *RejectionError) Error() string {
	return fmt.Sprintf("event at offset %d of stream %s: %v", e.Offset, e.Stream, e.Err)
}

// Unwrap returns the reason.
func (e *RejectionError) Unwrap() error { return e.Err }

// Reject returns the error that Apply must return for an event that the read model cannot apply.
func Reject(e *event.Recorded, err error) error {
	return &RejectionError{Aggregate: e.Address().Log(), Stream: e.Key(), Offset: e.Offset, Err: err}
}
