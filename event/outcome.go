package event

import (
	"strings"
	"time"
)

// Kind is the result of a command.
type Kind uint8

// The kinds of outcomes. The zero Kind is unknown.
const (
	Accepted Kind = 1 + iota
	Rejected
	Conflict
	Denied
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

// Ref names an event of a stream by type and version.
type Ref struct {
	Type    string
	Version Version
	// Aggregate and Stream are set for the events of a transaction. Otherwise the stream is that of the outcome.
	Aggregate string
	Stream    StreamID
}

// StreamState is a stream that a transaction has commanded besides its subject. Version and State are like those of the
// Outcome.
type StreamState struct {
	Aggregate string
	Stream    StreamID
	Version   Version
	State     []byte
}

// Body is the encoded body of an event.
type Body struct {
	ContentType string
	Data        []byte
}

// Outcome is the durable answer to a command.
type Outcome struct {
	// Tenant, Boundary, Aggregate and Stream are the Address of the command's stream; for a transaction, of its
	// subject.
	Tenant, Boundary, Aggregate string
	Stream                      StreamID

	CommandID string
	Kind      Kind
	// Code is stable and machine-readable, Message is for people. Both are empty for accepted commands.
	Code    string
	Message string
	Fields  []FieldError
	// Version is the stream's version after the command. If Replayed, it is the current version, which may be later.
	Version Version
	// Events are the events that the command appended; empty if there was nothing to do.
	Events []Ref
	// Bodies are those of Events, if the command was awaited (Command.Awaited). They are nil for a repeated command,
	// and if they are too large for the outcome.
	Bodies []Body
	// Position is that of the partition's last command, up to and including this one, that appended events. A query
	// that waits for it sees this command's effect.
	Position Position
	// Replayed marks a repeated command that had been accepted before.
	Replayed bool
	// State is the aggregate's encoded state after the command, if the command asked for it. It is nil if the aggregate
	// does not exist, and if the state is too large for the outcome: the limit is the processor's EventBytes. An empty
	// State that is not nil is a state that is encoded in zero bytes.
	State []byte
	// Streams are the other streams that a transaction has commanded, if they exist and it asked for the state. After a
	// rejection, they are unchanged. For a repeat, they are those of Events, as they are now.
	Streams []StreamState
	// Digest is a hash of the command's type and body. It distinguishes a repeated command from another one with the
	// same ID.
	Digest []byte
	// Command is the command's type if it appended no events. Otherwise the events identify it.
	Command string
	// Signature is a hash of the signature of a command that was not accepted, by which the processor recognises copies
	// of its record.
	Signature []byte
	// DeadLettered marks a reactor's command that has failed for another reason than the aggregate's own rejection. It
	// will be sent again, so this is not its last outcome.
	DeadLettered bool
	// Origin is that of the command.
	Origin string

	CorrelationID string
	TraceParent   string
	Principal     string
	RecordedTime  time.Time
	// Variant is the Assignment by which the command was decided, in its text form; empty if there was none and the
	// default variant decided.
	Variant string
	// CommandOffset is the command's offset in partition Partition of the commands topic.
	Partition     int32
	CommandOffset int64
	// Offset is the outcome's own offset in its topic.
	Offset int64
}

// Address returns that of the command's stream.
func (o *Outcome) Address() Address { return Address{o.Tenant, o.Boundary, o.Aggregate, o.Stream} }

// AddressOf returns the address of the stream of one of its Events.
func (o *Outcome) AddressOf(r Ref) Address {
	if r.Aggregate == "" {
		return o.Address()
	}

	return Address{o.Tenant, o.Boundary, r.Aggregate, r.Stream}
}

// ForStream returns the outcome as one of the streams of a transaction has it: with that stream's address, version and
// state. If it does not have that stream's state, the version is that of the stream's last event in it.
func (o *Outcome) ForStream(a Address) Outcome {
	out := *o
	if a == o.Address() {
		return out
	}

	out.Aggregate = a.Aggregate
	out.Stream = a.Stream
	out.Version = 0
	out.State = nil
	for _, r := range o.Events {
		if o.AddressOf(r) == a {
			out.Version = r.Version
		}
	}

	for _, s := range o.Streams {
		if s.Aggregate == a.Aggregate && s.Stream == a.Stream {
			out.Version, out.State = s.Version, s.State
		}
	}

	return out
}

// Origins returns the values of Origin that the outcomes have which follow from this one's events.
func (o *Outcome) Origins() []string {
	out := make([]string, len(o.Events))
	for i, e := range o.Events {
		out[i] = o.AddressOf(e).Origin(e.Version)
	}

	return out
}

// Envelope returns what the outcome knows about its i-th event, which is enough to decode it. It panics unless i is an
// index of Bodies.
func (o *Outcome) Envelope(i int) *Envelope {
	a := o.AddressOf(o.Events[i])
	return &Envelope{
		Tenant:       a.Tenant,
		Boundary:     a.Boundary,
		Aggregate:    a.Aggregate,
		Stream:       a.Stream,
		Version:      o.Events[i].Version,
		Type:         o.Events[i].Type,
		Time:         o.RecordedTime,
		RecordedTime: o.RecordedTime,
		ContentType:  o.Bodies[i].ContentType,
		Data:         o.Bodies[i].Data,
	}
}

// Explanation returns Message, followed by the invalid fields.
func (o *Outcome) Explanation() string {
	var b strings.Builder
	b.WriteString(o.Message)
	for i, f := range o.Fields {
		b.WriteString([]string{": ", "; "}[min(i, 1)] + f.Field + " " + f.Message)
	}

	return b.String()
}
