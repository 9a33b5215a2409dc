package event

import (
	"strconv"
	"time"
)

// Envelope is an event as recorded in the log: an immutable fact with its metadata and its body, still encoded.
type Envelope struct {
	// Aggregate is the aggregate type, such as "order".
	Aggregate string
	Stream    StreamID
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
	// Partition and Offset are the event's place in the events topic.
	Partition int32
	Offset    int64
	// ContentType is the encoding of Data: application/protobuf or application/json.
	ContentType string
	// Data is the encoded body. It may alias a fetch buffer: copy it to keep it.
	Data []byte
}

// ID returns the event's ID, "<stream>/<version>".
func (e *Envelope) ID() string { return EventID(e.Stream, e.Version) }

// Position returns the consistency token of the command that appended the event.
func (e *Envelope) Position() Position {
	return Position{Aggregate: e.Aggregate, Partition: e.Partition, Offset: e.CommandOffset}
}

// Began returns the event with which the chain of reactions that led to this one began: Origin, or else the event itself.
func (e *Envelope) Began() string {
	if e.Origin != "" {
		return e.Origin
	}
	return OriginOf(e.Aggregate, e.Stream, e.Version)
}

// OriginOf returns the Command.Origin of what follows from an event that a caller's command has appended.
func OriginOf(aggregate string, s StreamID, v Version) string { return aggregate + "/" + EventID(s, v) }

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
