package event

import (
	"strconv"
	"time"
)

// Envelope is an event as it is recorded in the log. It contains the attributes and the encoded body. Recorded
// events never change.
type Envelope struct {
	// Tenant, Boundary, Aggregate and Stream form the Address of the event's stream. Aggregate is the aggregate type,
	// such as "order".
	Tenant, Boundary, Aggregate string
	Stream                      StreamID
	// Version is the event's version in the stream. Versions begin at 1 and have no gaps.
	Version Version
	// Type is the full protobuf name of the body, such as "order.v1.OrderPlaced".
	Type string
	// Time is when the event happened in the real world, which is called its effective time. It equals RecordedTime
	// unless the command had a time of its own.
	Time time.Time
	// RecordedTime is when the event was appended to the log.
	RecordedTime time.Time
	// CausationID is the ID of the command that caused the event.
	CausationID string
	// CorrelationID is shared by a client's command and by all events and commands that result from it.
	CorrelationID string
	// Origin identifies the event that began the chain of reactions which led to this event (see Address.Origin), and
	// Reactions is the length of that chain. Both are zero if a client has sent the command.
	Origin    string
	Reactions int
	// Awaited is true if the sender waits for the reactions to its command.
	Awaited bool
	// TraceParent is the W3C trace context of the command. Principal is its sender, such as "user:u-1".
	TraceParent string
	Principal   string
	// Metadata is the metadata of the command that caused the event, or nil. Do not modify it.
	Metadata Metadata
	// Variant is the variant of an experiment ("<experiment>=<variant>") under which the command was decided. It is
	// empty if the command had no assignment and the default variant decided it.
	Variant string
	// CommandOffset is the command's offset in the commands topic. The command has the same partition number as the
	// event.
	CommandOffset int64
	// LastOfCommand is true for the last event that a command appended.
	LastOfCommand bool
	// Transaction is set if the command was a transaction. No other event lies between the events of a transaction,
	// and they have the same times and the same Position.
	Transaction Transaction
	// Partition and Offset locate the event in the events topic.
	Partition int32
	Offset    int64
	// ContentType is the encoding of Data: application/protobuf or application/json.
	ContentType string
	// Data is the encoded body. It may point into a Kafka fetch buffer, so copy it if you need to retain it.
	Data []byte
}

// Transaction identifies a command that may have changed several streams. The zero value means that the command was not
// a transaction.
type Transaction struct {
	// Type is the full protobuf name of the command. Aggregate and Stream identify the target, which is the stream
	// that the command was sent to.
	Type, Aggregate string
	Stream          StreamID
}

// Address returns the address of the event's stream.
func (e *Envelope) Address() Address { return Address{e.Tenant, e.Boundary, e.Aggregate, e.Stream} }

// Target returns the address of the stream that the event's command was sent to. It can differ from [Envelope.Address]
// only in a transaction.
func (e *Envelope) Target() Address {
	if t := &e.Transaction; t.Type != "" {
		return Address{e.Tenant, e.Boundary, t.Aggregate, t.Stream}
	}

	return e.Address()
}

// Key returns the key of the event's stream.
func (e *Envelope) Key() StreamKey { return e.Address().Key() }

// ID returns the event's ID, "<stream>/<version>", which is unique within an aggregate type and a tenant. Do not pass
// it to another system as an idempotency key, because a different event can get the same ID after a restore. Use
// [Envelope.IdempotencyKey] for that, which is unique in the whole system.
func (e *Envelope) ID() string { return eventID(string(e.Stream), e.Version) }

func eventID(stream string, v Version) string { return stream + "/" + strconv.FormatInt(int64(v), 10) }

// IdempotencyKey returns a key with which another system can recognize repeated calls for the event, such as
// "acme/order/o-1/3@1790000000123456". It is unique in the whole system. Unlike the version, it is not used again for
// another event after a restore or a recovery has lost this one, because it contains the recorded time.
func (e *Envelope) IdempotencyKey() string {
	return e.Address().Origin(e.Version) + "@" + strconv.FormatInt(e.RecordedTime.UnixMicro(), 10)
}

// Position returns the position of the command that appended the event.
func (e *Envelope) Position() Position {
	return Position{Aggregate: e.Address().Log(), Partition: e.Partition, Offset: e.CommandOffset}
}

// ChainOrigin identifies the event that began the chain of reactions which led to e. It returns e.Origin if that is
// set. Otherwise e itself begins a chain, and ChainOrigin returns the [Address.Origin] of e.
func (e *Envelope) ChainOrigin() string {
	if e.Origin != "" {
		return e.Origin
	}

	return e.Address().Origin(e.Version)
}

// Recorded is an event from the log with its body decoded and upcast to its current type.
type Recorded struct {
	Envelope
	Body any
	// Erased is true if personal fields of Body are empty because their key has been erased or lost. Reactors,
	// subscribers and outbound topics get such an event only if their Spec sets AcceptErased.
	Erased bool
}

// Ref returns the reference to the event that appears in [Outcome.Events].
func (e *Envelope) Ref() Ref {
	if e.Transaction.Type == "" {
		return Ref{Type: e.Type, Version: e.Version}
	}

	return Ref{Type: e.Type, Version: e.Version, Aggregate: e.Aggregate, Stream: e.Stream}
}
