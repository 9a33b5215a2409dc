// Package causation links the commands of reactors, deadlines and subscribers to the events that cause them, and
// derives their IDs. The engine of subscribers puts a [Call] into the handler's context, and producer.Client
// applies it.
package causation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Call is one call of a subscriber for an event. It is safe for concurrent use.
type Call struct {
	Subscriber string
	Event      *event.Envelope
	// ReadAgain is true if an operator has made the subscriber read the event again.
	ReadAgain bool
	// CanWait is true if the subscriber has RetryFor, so that the event can be retried without stopping the others.
	CanWait bool
	// Period is set if the subscriber is the job of a schedule. It takes the place of the event in the IDs of commands,
	// because a restore or a recovery can record a period again.
	Period time.Time
	// Cancel ends the context of the handlers.
	Cancel context.CancelCauseFunc

	mu sync.Mutex
	// claims contains, by stream, the type and body of the command that uses the derived ID in this call, or usedUp.
	claims map[event.Address]string
	// refusal is the error of the first command that was refused.
	refusal error
	// hasCommands is true if the handler has tried to send a command, and hasDecisions if one was no repetition.
	hasCommands, hasDecisions bool
}

// usedUp differs from the content of every command.
const usedUp = ""

type contextKey struct{}

// NewContext returns a context that contains c.
func NewContext(ctx context.Context, c *Call) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// FromContext returns the Call in ctx, or nil.
func FromContext(ctx context.Context) *Call {
	c, _ := ctx.Value(contextKey{}).(*Call)
	return c
}

// Link makes a command a consequence of the event, like a reactor's command. The metadata is not set, because the
// handler's context contains it.
func (c *Call) Link(command *wire.Command) {
	command.CausationID = c.Event.ID()
	command.CorrelationID = cmp.Or(c.Event.CorrelationID, c.Event.CausationID)
	command.TraceParent = c.Event.TraceParent
	command.Origin = c.Event.ChainOrigin()
	command.Awaited = c.Event.Awaited
	command.After = c.Event.RecordedTime
	command.Reactions = c.Event.Reactions + 1
	command.ReadAgain = c.ReadAgain
	command.Time = c.Period
}

// IsJob reports whether the call is that of a schedule's job.
func (c *Call) IsJob() bool { return !c.Period.IsZero() }

// input identifies what the call handles.
func (c *Call) input() string {
	if c.IsJob() {
		return c.Period.UTC().Format(time.RFC3339)
	}

	return c.Event.IdempotencyKey()
}

// Refuse ends the call after a command was refused, and returns Refusal. A retry of the event sends that command
// again, and it may then be accepted. So the handler must do nothing that depends on the rejection, such as a refund.
func (c *Call) Refuse(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.refusal == nil {
		c.refusal = err
		c.Cancel(err)
	}

	return c.refusal
}

// Refusal returns the argument of the first call of Refuse, or nil.
func (c *Call) Refusal() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.refusal
}

// KeyedID returns the ID for a command with an idempotency key. The key distinguishes only the commands of this event.
func (c *Call) KeyedID(command *wire.Command, key string) string {
	stream := command.Address().String()
	return wire.PermanentID("subscriber", c.Subscriber, c.input(), stream, command.Type, key)
}

// Claim returns the ID for a command without an idempotency key. The ID depends on the event and on the command's
// stream, but not on its type or body. So if a repeated call sends another command, the processor refuses it, and
// the event has only one effect on the stream.
//
// For the same reason, a call can send only one such command to each stream: in a
// repeated call, one command would be mistaken for a repetition of the other. The error for a further command wraps
// event.ErrInvalid.
func (c *Call) Claim(command *wire.Command, body []byte) (id string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	address := command.Address()
	content := command.Type + "\x00" + string(body)
	if claimed, isClaimed := c.claims[address]; isClaimed && claimed != content {
		return "", fmt.Errorf("%w: the subscriber %s has already sent a command to this stream for this event; give "+
			"each further command its own producer.WithIdempotencyKey", event.ErrInvalid, c.Subscriber)
	}

	if c.claims == nil {
		c.claims = map[event.Address]string{}
	}

	c.claims[address] = content
	return unkeyedID(c.Subscriber, c.input(), address), nil
}

// UnkeyedID returns the ID of the command without an idempotency key that a subscriber sends to a stream for an event.
func UnkeyedID(subscriber string, e *event.Envelope, stream event.Address) string {
	return unkeyedID(subscriber, e.IdempotencyKey(), stream)
}

func unkeyedID(subscriber, input string, stream event.Address) string {
	return wire.PermanentID("subscriber", subscriber, input, stream.String())
}

// Accepted records that the claimed command for a stream has been accepted. Until then, the call may repeat it.
func (c *Call) Accepted(address event.Address) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claims[address] = usedUp
}

// HasClaims reports whether a command of the call has had no idempotency key.
func (c *Call) HasClaims() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.claims) > 0
}

// Sending records that the handler tries to send a command.
func (c *Call) Sending() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasCommands = true
}

// Decided records that a command has been accepted for the first time.
func (c *Call) Decided() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasDecisions = true
}

// HasOnlyRepeated reports whether the call has had commands, and none of them has got a new decision.
func (c *Call) HasOnlyRepeated() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hasCommands && !c.hasDecisions
}

// finalError is the result of Final.
type finalError struct{ error }

func (e finalError) Unwrap() error { return e.error }

// Final marks the error of a command that would fail again. Unlike consumers.DeadLetter, the mark gives way to
// consumers.Later.
func Final(err error) error { return finalError{err} }

// IsFinal reports whether err wraps a result of Final.
func IsFinal(err error) bool { return errors.As(err, new(finalError)) }
