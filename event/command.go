package event

import (
	"fmt"
	"time"
)

// MaxCommandID is the longest command ID in characters.
const MaxCommandID = 64

// Command is an intent that may be rejected: everything about it except its body. The same struct travels through
// HTTP, the publisher and the processor, and reaches Decide as data.
type Command struct {
	// ID is the idempotency key: 1 to 64 printable ASCII characters. If an accepted command is repeated with the same
	// stream, principal and ID, it appends nothing, and its outcome has the first one's events with the current state.
	// A command that was not accepted is decided anew.
	ID string
	// Type is the wire name of the body, such as "order.v1.PlaceOrder".
	Type string
	// Tenant, Boundary, Aggregate and Stream are the Address of its stream; for a transaction, of its subject.
	Tenant, Boundary, Aggregate string
	Stream                      StreamID
	// Time is when it happened. Zero in a published command means "when it is decided"; in Decide it is always set. A
	// command that a reactor derives from an event has the event's time. That may be long ago, whereas RecordedTime
	// is now.
	Time time.Time
	// RecordedTime is when it is decided, and zero before that. It never decreases within a stream, and within a
	// partition only after a wrong clock (MaxClockSkew).
	RecordedTime time.Time
	// ExpectedVersion is the version that the stream must have: nil for any, 0 if the aggregate must not exist.
	ExpectedVersion *Version
	// Deadline is set in the commands of deadlines. It is the JSON path of a timestamp in the stream's view, such as
	// "payUntil". The command is decided only if that timestamp is set and not later than RecordedTime.
	Deadline string
	// CausationID is the ID of what caused it, CorrelationID that of the whole conversation. Both are optional. The
	// default correlation ID is the ID of the command that began the conversation.
	CausationID   string
	CorrelationID string
	// Reactions is how many reactors in a row led to the command: 0 for a request, 1 for a reaction to its events.
	Reactions int
	// Origin is set in the commands of reactors. It is the event with which the chain of reactions began, as
	// "[<tenant>/]<aggregate>/<stream>/<version>". Unlike the correlation ID, no caller can choose it: the signature
	// covers it, and the processor ignores it unless a reactor has signed.
	Origin string
	// Cause is set in the commands of reactors, so that they can be parked and sent again.
	Cause Cause
	// After is set in the commands of reactors. It is the recorded time of their cause, and their events get a later
	// one.
	After time.Time
	// TraceParent is the W3C trace context. Optional.
	TraceParent string
	// Principal is the user or service that sent the command; empty if anonymous. The processor takes it from Auth.
	Principal string
	// Auth proves who sent the command. It is the header cqrs-auth, signed by package principal; empty for an
	// unsigned command, and in Decide.
	Auth string
	// Variant is the variant of an experiment that was assigned to the command, in the text form of Assignment; empty
	// for none. It is only a claim until its signature has been verified.
	Variant string
	// ReturnState asks for the aggregate's state in the outcome.
	ReturnState bool
	// Awaited says that somebody waits for what follows from the command. The commands that reactors send for its
	// events are awaited, too, and return the state.
	Awaited bool
	// Version is the stream's version before this command; set when it is decided.
	Version Version
}

// Address returns that of the command's stream.
func (c *Command) Address() Address { return Address{c.Tenant, c.Boundary, c.Aggregate, c.Stream} }

// SendTo sets the address of the command's stream.
func (c *Command) SendTo(a Address) {
	c.Tenant = a.Tenant
	c.Boundary = a.Boundary
	c.Aggregate = a.Aggregate
	c.Stream = a.Stream
}

// Reactors is the service that signs the commands of reactors: "service:react".
const Reactors = "react"

// Cause tells which reactor has sent a command, and for which event. The zero value means that none has.
type Cause struct {
	Reactor string
	// Event is the event's place in the events topic of its aggregate type.
	Event Position
	// Failures is how often the command was parked before.
	Failures int
}

// CheckCommandID returns an error that wraps ErrInvalid if id is not a valid command ID.
func CheckCommandID(id string) error {
	if len(id) == 0 || len(id) > MaxCommandID {
		return fmt.Errorf("%w: the command ID has %d characters; it needs 1 to %d", ErrInvalid, len(id), MaxCommandID)
	}

	for i := 0; i < len(id); i++ {
		if id[i] < 0x20 || id[i] > 0x7e {
			return fmt.Errorf("%w: the command ID has a character at byte %d that is not printable ASCII",
				ErrInvalid, i)
		}
	}

	return nil
}

// MaxClockSkew is how far the clocks of processors and brokers may differ. A recorded time that is further ahead comes
// from a wrong clock: it does not delay the times of other streams, and read models get its event in the order of the
// broker's time.
const MaxClockSkew = time.Minute
