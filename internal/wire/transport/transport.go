// Package transport contains the types with which commands are sent, for code that must not depend on the publisher.
package transport

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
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

// OverloadError means that a command was not published, because its outcome would have arrived too late. It wraps
// [event.ErrUnavailable].
type OverloadError struct {
	// Expected is how long the outcome would have taken, and Wait is how long the sender waits.
	Expected, Wait time.Duration
}

// Error names both durations.
func (e *OverloadError) Error() string {
	const precision = 100 * time.Millisecond
	return fmt.Sprintf("%v: the command processor is overloaded: the outcome could take %v, but the sender waits %v",
		event.ErrUnavailable, e.Expected.Round(precision), e.Wait.Round(precision))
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
