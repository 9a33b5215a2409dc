package event

import (
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
)

// Kind classifies the outcome of a command.
type Kind uint8

// The kinds of outcomes. The zero Kind means that the outcome is unknown.
const (
	// Accepted means that the command succeeded. It may have appended no events.
	Accepted Kind = 1 + iota
	// Rejected means that the handler or the processor rejected the command.
	Rejected
	// Conflict means that the command conflicts with the stream, for example with its version.
	Conflict
	// Denied means that the sender is not authorized to send the command.
	Denied
	// Invalid means that the command itself is unusable, for example because it violates the rules of its schema.
	Invalid
)

var kinds = [...]string{"unknown", "accepted", "rejected", "conflict", "denied", "invalid"}

// String returns the lower-case name that HTTP responses and metrics use.
func (k Kind) String() string {
	if int(k) >= len(kinds) {
		k = 0
	}

	return kinds[k]
}

// Ref identifies an event by its type and version.
type Ref struct {
	Type    string
	Version Version
	// Aggregate and Stream are set only for the events of a transaction. Other events belong to the outcome's stream.
	Aggregate string
	Stream    StreamID
}

// Outcome is the result of a command. A producer.Client of the outcome's aggregate type decodes its states and events.
type Outcome struct {
	// Tenant, Aggregate and Stream identify the stream that the command was sent to.
	Tenant, Aggregate string
	Stream            StreamID
	CommandID         string
	// CommandType is the command's type. It is set only if the command appended no events.
	CommandType string

	Kind Kind
	// Code is a stable identifier for programs, and Message is an explanation for people. Both are empty if the command
	// was accepted, except for the Message that explains Uncompared.
	Code    string
	Message string
	// Fields lists the fields of the command that caused a rejection.
	Fields []FieldError

	// Version is the stream's version after the command. If Replayed is true, Version is the stream's current version,
	// which may be higher.
	Version Version
	// Events are the events that the command appended. It is empty if there was nothing to do.
	Events []Ref
	// Position identifies this command if it appended events, and otherwise the partition's latest earlier command that
	// appended events. A query that waits for the position sees this command's effect. Within the deduplication window,
	// a repetition has the position of the accepted command.
	Position Position
	// Replayed is true if the command is a repetition of a command that was already accepted.
	Replayed bool
	// Uncompared is true if a repetition was recognized only by its ID, so that its content may differ from that of the
	// accepted command. That happens after the deduplication window, after a restore of personal data, and if the
	// outcome of the accepted command was lost. The repetition has not been executed, and Events are those of the
	// accepted command.
	Uncompared bool

	// CorrelationID is shared by a client's command and by all events and commands that result from it.
	CorrelationID string
	// Principal is the verified sender, such as "user:u-1", or empty for an anonymous sender.
	Principal string
	// RecordedTime is when the command was decided.
	RecordedTime time.Time

	record //nolint:unused // package hidden uses its methods
}

// record contains the *wire.Outcome.
type record = hidden.Value[any] //nolint:unused // as above
