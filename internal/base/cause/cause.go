// Package cause links the commands that a subscriber sends to the event for which it was called. The engine of
// subscribers puts a Cause into the handler's context, and producer.Client applies it.
package cause

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// Cause is one call of a subscriber for an event. It is safe for concurrent use.
type Cause struct {
	Subscriber string
	Event      *event.Envelope
	// Replay is the mark of the commands. It is set if an operator has made the subscriber handle the event again.
	Replay wire.Replay
	// Applied contains the HeldCommand.Name of the single commands whose holds an operator has released.
	Applied []string
	// CanWait is true if the subscriber has RetryFor, so that the event can be retried without stopping the others.
	CanWait bool
	// Rejections needs its Store before a command is sent.
	Rejections Rejections

	mu sync.Mutex
	// claims contains, by stream, the type and body of the command that uses the derived ID in this call, or usedUp.
	claims map[event.Address]string
	// held is the first command that was held.
	held HeldCommand
	// hasCommands is true if the handler has tried to send a command, and hasDecisions if one was no repetition.
	hasCommands, hasDecisions bool
}

// usedUp differs from the content of every command.
const usedUp = ""

type contextKey struct{}

// NewContext returns a context that contains c.
func NewContext(ctx context.Context, c *Cause) context.Context {
	return context.WithValue(ctx, contextKey{}, c)
}

// FromContext returns the Cause in ctx, or nil.
func FromContext(ctx context.Context) *Cause {
	c, _ := ctx.Value(contextKey{}).(*Cause)
	return c
}

// Link makes a command a consequence of the event, like a reactor's command. The metadata is not set, because the
// handler's context contains it.
func (c *Cause) Link(command *wire.Command) {
	command.CausationID = c.Event.ID()
	command.CorrelationID = cmp.Or(c.Event.CorrelationID, c.Event.CausationID)
	command.TraceParent = c.Event.TraceParent
	command.Origin = c.Event.ChainOrigin()
	command.Awaited = c.Event.Awaited
	command.After = c.Event.RecordedTime
	command.Reactions = c.Event.Reactions + 1
}

// HeldCommand is a command that the processor has held, or whose rejection the handler must not get. The zero value
// means that there is none.
type HeldCommand struct {
	// Hold is 0 for a rejection, which an operator cannot release.
	Hold wire.Hold
	// Name identifies the command and the reason for its hold.
	Name string
	// Err is the error that the handler gets.
	Err error
}

func heldName(hold wire.Hold, command *wire.Command) string {
	return hold.String() + " " + command.Address().String() + " " + command.ID
}

// Mark sets the replay mark of a command, which must have its ID.
func (c *Cause) Mark(command *wire.Command) {
	command.Replay = c.Replay
	for hold := wire.HoldDifferent; hold <= wire.HoldMissing && len(c.Applied) > 0; hold++ {
		if slices.Contains(c.Applied, heldName(hold, command)) {
			command.Replay = command.Replay.Release(hold)
		}
	}
}

// Hold records a HeldCommand, with the error that the handler gets.
func (c *Cause) Hold(command *wire.Command, hold wire.Hold, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held.Err == nil {
		c.held = HeldCommand{Hold: hold, Name: heldName(hold, command), Err: err}
	}
}

// Held returns the first command that was held. A handler must send no command after a hold, because it might take the
// hold for a failure, and compensate for a command that has had its effect.
func (c *Cause) Held() HeldCommand {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held
}

// namespace is the namespace of the derived IDs (UUIDv5, RFC 9562). It must never change.
var namespace = uuid.MustParse("3b0e5d7a-91c4-4f26-8a6d-5e2f0c7b19d4")

// Claim returns the ID for a command without an ID of its own. The ID depends on the event and on the command's stream,
// but not on its type or body. So if a repeated call sends another command, the one that was accepted first remains.
//
// For the same reason, a call can send only one such command to each stream, even if that command is rejected: in a
// repeated call, one command would be mistaken for a repetition of the other. The error for a further command wraps
// event.ErrInvalid.
func (c *Cause) Claim(command *wire.Command, body []byte) (id string, err error) {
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
	parts := []string{c.Subscriber, c.Event.IdempotencyKey(), address.String()}
	return uuid.NewSHA1(namespace, []byte(strings.Join(parts, "\x00"))).String(), nil
}

// Accepted records that the claimed command for a stream has been accepted. Until then, the call may repeat it.
func (c *Cause) Accepted(address event.Address) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claims[address] = usedUp
}

// HasClaims reports whether a command of the call has had no ID of its own.
func (c *Cause) HasClaims() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.claims) > 0
}

// Sending records that the handler tries to send a command.
func (c *Cause) Sending() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasCommands = true
}

// Decided records that a command has been accepted or rejected for the first time.
func (c *Cause) Decided() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasDecisions = true
}

// HasOnlyRepeated reports whether the call has had commands, and none of them has got a new decision.
func (c *Cause) HasOnlyRepeated() bool {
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
