package cqrsflowtest

import (
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// SendOption modifies a command of [Memory.Send] or [Memory.Try].
type SendOption struct {
	user, key string
	time      time.Time
}

// ByUser gives a command the principal of a user, instead of "service:app". No policy is checked.
func ByUser(id string) SendOption { return SendOption{user: id} }

// EffectiveAt sets the effective time of a command, like producer.WithTime.
func EffectiveAt(t time.Time) SendOption { return SendOption{time: t.UTC()} }

// WithIdempotencyKey is like the function of package producer: once a command has been accepted, another one with the
// same key, type and stream has no effect. In a stub, the key distinguishes only the commands of one call.
func WithIdempotencyKey(key string) SendOption { return SendOption{key: key} }

// Send sends a command or a transaction, and runs its saga. It fails the test unless the command is accepted.
func (m *Memory) Send[S proto.Message](
	aggregate *decider.Aggregate[S], id event.StreamID, command proto.Message, options ...SendOption,
) {
	if err := m.Try(aggregate, id, command, options...); err != nil {
		m.t.Helper()
		m.t.Fatalf("cqrsflowtest: %v%s", err, stackOf(err))
	}
}

// Try is like [Memory.Send], but returns an error if the command is refused. As with producer.Client.Do, the error
// wraps an [*event.Rejection], or [event.ErrInternal] if a handler has failed.
func (m *Memory) Try[S proto.Message](
	aggregate *decider.Aggregate[S], id event.StreamID, command proto.Message, options ...SendOption,
) error {
	if err := m.send(m.typeOf(aggregate.Name()), id, command, options); err != nil {
		return fmt.Errorf("%s of %s/%s: %w", codec.Name(command), aggregate.Name(), id, err)
	}

	return nil
}

// caller is the code that sends commands: one call of a stub, or else the test.
type caller struct {
	// stub is the name of the subscriber for which the stub stands in.
	stub     string
	accepted map[claim]bool
}

// claim is what a real caller derives the ID of a command from. Without a key, that is only the stream.
type claim struct {
	stream           event.Address
	commandType, key string
}

var appPrincipal = principal.Principal{Kind: principal.Service, ID: wire.AppService}.String()

func (m *Memory) send(typ *aggregates.Type, name event.StreamID, body proto.Message, options []SendOption) error {
	m.sent++
	command := wire.Command{ID: "command-" + strconv.Itoa(m.sent), Type: codec.Name(body), Principal: appPrincipal}
	command.SendTo(m.addressOf(typ, name), typ.Keyed)
	claimed := claim{stream: command.Address()}
	for _, option := range options {
		switch {
		case option.user != "":
			command.Principal = principal.Principal{Kind: principal.User, ID: option.user}.String()
		case option.key != "":
			claimed.commandType, claimed.key = command.Type, option.key
		case !option.time.IsZero():
			command.Time = option.time
		}
	}

	switch isRepeated := m.caller.accepted[claimed]; {
	case isRepeated && claimed.key != "":
		return nil
	case isRepeated:
		return fmt.Errorf("%w: this call of %s has already sent a command to the stream; give each further command "+
			"its own WithIdempotencyKey, here and in the real function", event.ErrInvalid, m.caller.stub)
	}

	err := m.runtime.Send(command, body).Err
	if err == nil && (claimed.key != "" || m.caller.stub != "") {
		m.caller.accepted[claimed] = true
	}

	return err
}
