package event

import (
	"strconv"
	"time"
)

// Envelope is an event as recorded in the log: an immutable fact with its metadata and its body, still encoded.
type Envelope struct {
	// Tenant, Boundary, Aggregate and Stream are the Address of its stream. Aggregate is the aggregate type, such as
	// "order".
	Tenant, Boundary, Aggregate string
	Stream                      StreamID
	// Version is the event's version in the stream. Versions begin at 1 and have no gaps.
	Version Version
	// Type is the wire name of the body, such as "order.v1.OrderPlaced".
	Type string
	// Time is when it happened, RecordedTime when it was appended.
	Time         time.Time
	RecordedTime time.Time
	// CausationID is the ID of the command that caused it.
	CausationID   string
	CorrelationID string
	// Reactions, Origin and Awaited are those of the command.
	Origin      string
	Reactions   int
	Awaited     bool
	TraceParent string
	Principal   string
	// Variant is the Assignment by which the command was decided, in its text form; empty if there was none and the
	// default variant decided.
	Variant string
	// CommandOffset is the offset of its command, in the partition of the commands topic with the same number.
	CommandOffset int64
	// LastOfCommand marks the last event of its command.
	LastOfCommand bool
	// Transaction is the command, if that is a transaction. Its events are adjacent in the log, and have the same times
	// and Position.
	Transaction Transaction
	// Partition and Offset are the event's place in the events topic.
	Partition int32
	Offset    int64
	// ContentType is the encoding of Data: application/protobuf or application/json.
	ContentType string
	// Data is the encoded body. It may alias a fetch buffer: copy it to keep it.
	Data []byte
}

// Transaction identifies a command that may have changed several streams. The zero value stands for any other command.
type Transaction struct {
	// Type is its wire name. Aggregate and Stream are its subject, the stream that it was sent to.
	Type, Aggregate string
	Stream          StreamID
}

// Address returns that of the event's stream.
func (e *Envelope) Address() Address { return Address{e.Tenant, e.Boundary, e.Aggregate, e.Stream} }

// Subject returns the address of the stream that the event's command was sent to. Only in a transaction can it be
// another one.
func (e *Envelope) Subject() Address {
	if t := &e.Transaction; t.Type != "" {
		return Address{e.Tenant, e.Boundary, t.Aggregate, t.Stream}
	}

	return e.Address()
}

// Key returns the key of the event's stream.
func (e *Envelope) Key() StreamKey { return e.Address().Key() }

// ID returns the event's ID, "<stream>/<version>". It is unique within an aggregate type and a tenant;
// Address().Origin(Version) is unique in the whole system.
func (e *Envelope) ID() string { return EventID(e.Stream, e.Version) }

// Position returns the consistency token of the command that appended the event.
func (e *Envelope) Position() Position {
	return Position{Aggregate: e.Address().Log(), Partition: e.Partition, Offset: e.CommandOffset}
}

// ChainOrigin returns the event with which the chain of reactions that led to this one began: Origin, or else the event
// itself.
func (e *Envelope) ChainOrigin() string {
	if e.Origin != "" {
		return e.Origin
	}

	return e.Address().Origin(e.Version)
}

// EventID returns the ID of the event at version v of stream s.
func EventID(s StreamID, v Version) string {
	return string(AppendEventID(make([]byte, 0, len(s)+8), s, v))
}

// AppendEventID appends the result of EventID to b.
func AppendEventID(b []byte, s StreamID, v Version) []byte {
	b = append(b, s...)
	b = append(b, '/')
	return strconv.AppendInt(b, int64(v), 10)
}

// Recorded is an event from the log with its body decoded and upcast to its current type.
type Recorded struct {
	Envelope
	Body any
}

// Ref returns the event as an outcome lists it.
func (e *Envelope) Ref() Ref {
	if e.Transaction.Type == "" {
		return Ref{Type: e.Type, Version: e.Version}
	}

	return Ref{Type: e.Type, Version: e.Version, Aggregate: e.Aggregate, Stream: e.Stream}
}
