// Package transport contains the types with which commands are sent, for code that must not depend on the publisher.
package transport

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Transport sends the commands of a producer.Client. The publisher implements it, and so does a running application.
type Transport interface {
	// Partitions returns the number of partitions of an aggregate type, or 0 if commands cannot be sent to the type.
	Partitions(aggregate string) int32
	// Do publishes a command and waits for its outcome: see publisher.KafkaTransport.Do.
	Do(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// Await also waits for an event that results from the command: see publisher.KafkaTransport.Await.
	Await(
		ctx context.Context,
		c wire.Command,
		aggregate, contentType string,
		body []byte,
		until Until,
	) (first, last wire.Outcome, err error)
}

// ErrPending means that the broker has stored a command, but its outcome did not arrive in time. The command will still
// be decided. ErrPending wraps [event.ErrOutcomeUnknown].
var ErrPending = fmt.Errorf("%w: the command is in the log but not decided yet", event.ErrOutcomeUnknown)

// PendingError is [ErrPending] with the offset of the command's record.
type PendingError struct{ Offset int64 }

// Error returns the text of [ErrPending].
func (PendingError) Error() string { return ErrPending.Error() }

// Unwrap returns [ErrPending].
func (PendingError) Unwrap() error { return ErrPending }

// OverloadError means that a command was not published, because too many others are waiting. It wraps
// [event.ErrUnavailable].
type OverloadError struct {
	Reason string
	// Excess is how long it takes until a command would be admitted, unless others arrive.
	Excess time.Duration
}

// Error returns the category and the reason.
func (e *OverloadError) Error() string {
	return fmt.Sprintf("%v: overloaded: %s", event.ErrUnavailable, e.Reason)
}

// Unwrap returns [event.ErrUnavailable].
func (*OverloadError) Unwrap() error { return event.ErrUnavailable }

// Receipt confirms that a command was stored, and locates it in its commands topic.
type Receipt struct {
	CommandID string
	Partition int32
	Offset    int64
}

// NewCommandID returns a new command ID. It is a UUIDv7 (RFC 9562), so IDs sort by time.
func NewCommandID() string {
	id, err := uuid.NewV7()
	if err != nil {
		return rand.Text()
	}

	return id.String()
}

// Sent is a command as it is stored in the commands topic.
type Sent struct {
	wire.Command
	// Data is the command's encoded body, and ContentType is its encoding.
	ContentType string
	Data        []byte
	// At is when the command was published.
	At time.Time
}
