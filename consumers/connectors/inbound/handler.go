package inbound

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Command is the command for a record. Its body has the type C, which determines the aggregate type. The command may be
// a transaction.
type Command[C proto.Message] struct {
	// Tenant is required if the aggregate's streams belong to tenants, and must be empty otherwise.
	Tenant string
	// Stream receives the command. Required.
	Stream event.StreamID
	// ID is the record's own ID, such as the bank's ID of a payment, in any format. Of several records with the same ID
	// and stream, only one appends events, without a time limit. A later record becomes a dead letter if its command
	// differs from the accepted one, or can no longer be compared with it, as after the deduplication window.
	//
	// If ID is empty, the record is identified by its position, so a record that was sent twice counts twice.
	// If the other team sends corrections under the same ID, add the record's revision to it.
	ID string
	// Body is the command itself. Required.
	Body C
	// Time is when the action happened in the real world. The default is the time at which the command is decided.
	// Every time in the years 0 to 9999 is accepted, so check that it is plausible.
	Time time.Time
	// Metadata is recorded with the command's events. Optional.
	Metadata event.Metadata
}

// Handler turns records into commands. Create it with [JSON], [Protobuf], [Registered] or [Raw].
type Handler struct {
	// commands are the types of the commands that handle may return.
	commands []string
	handle   func(context.Context, *kgo.Record) (Command[proto.Message], error)
	// format is nil unless Registered has created the handler.
	format *serde.Format
}

// Raw returns a Handler that passes each record to the function handle, which decodes the record itself.
//
// The function may do I/O, and [cqrsflow.FromContext] returns the App. It is called concurrently for different keys,
// and can be called more than once for a record, so it should only read. Its error determines what becomes of the
// record:
//
//   - [consumers.ErrSkip]: nothing is sent.
//   - [consumers.Later], [consumers.RetryAfter] or context.DeadlineExceeded: the record waits, for at most
//     [Spec.RetryFor].
//   - [event.ErrUnavailable], or a temporary error of the network or of PostgreSQL: the record waits for as long as it
//     takes, and never becomes a dead letter. So return such errors as they are, or wrap them with %w. After 100 such
//     keys in a row, the whole topic pauses until a record is accepted.
//   - [consumers.DeadLetter], any other error, or a panic: the record becomes a dead letter.
//
// If the function returns commands of several types, use proto.Message for C, and pass an empty message of each type as
// commands, as in Raw(handle, &depotv1.Scan{}, &depotv1.Dispatch{}). Otherwise omit commands.
//
// If data that the function looks up does not exist yet ([event.ErrNotFound]), return [consumers.Later]. If another
// server reports an outage, for example with the status 503, wrap [event.ErrUnavailable], or the outage causes dead
// letters. If the function sets [Command.ID], the same record should always yield the same command, or a repeated
// record becomes a needless dead letter. So use the record's timestamp instead of the current time, and
// [cqrsflow.Prepare] for data that changes.
func Raw[C proto.Message](
	handle func(ctx context.Context, record *kgo.Record) (Command[C], error),
	commands ...proto.Message,
) Handler {
	var h Handler
	var zero C
	if any(zero) != nil { // C is not an interface
		commands = []proto.Message{zero}
	}

	for _, command := range commands {
		if command != nil {
			h.commands = append(h.commands, codec.Name(command))
		}
	}

	if handle == nil {
		return h // reported when the application starts
	}

	h.handle = func(ctx context.Context, record *kgo.Record) (Command[proto.Message], error) {
		c, err := handle(ctx, record)
		return Command[proto.Message]{
			Tenant:   c.Tenant,
			Stream:   c.Stream,
			ID:       c.ID,
			Body:     c.Body,
			Time:     c.Time,
			Metadata: c.Metadata,
		}, err
	}
	return h
}

// JSON is like [Raw], but first decodes the record's value into a V. It follows encoding/json, and ignores unknown
// members, but a name in a field's json tag matches only in exactly that case. A field without such a name matches in
// any case.
//
// A record becomes a dead letter if it has no value, cannot be decoded, or is ambiguous: if it has two members for one
// field, invalid Unicode, an integer that a float or an interface would round, or 300.00 for an integer. So use
// an integer type or json.Number for IDs and amounts, and json.Number if the amounts have decimal places.
//
// It also becomes a dead letter if the member for a field is missing, or is null for a type that cannot be nil. To make
// a field optional, use a pointer, or add omitempty or omitzero to its json tag. Do that also for the fields that are
// missing from the records that the function skips.
func JSON[V any, C proto.Message](
	handle func(ctx context.Context, record *kgo.Record, value V) (Command[C], error),
	commands ...proto.Message,
) Handler {
	return decoding(handle, commands, func(data []byte) (value V, err error) {
		if string(bytes.TrimSpace(data)) == "null" {
			return value, errors.New("the value is null")
		}

		err = strictjson.DecodeComplete(data, &value)
		return value, err
	})
}

// Protobuf is like [JSON] for values in protobuf's binary format. V must be the type of a generated message. A value
// with the framing of a schema registry needs [Registered].
//
// To write a test record, pass - as the value of `cqrsflow inbound produce`, and pipe in the output of `protoc
// --encode` or `buf convert`.
func Protobuf[V, C proto.Message](
	handle func(ctx context.Context, record *kgo.Record, value V) (Command[C], error),
	commands ...proto.Message,
) Handler {
	return decoding(handle, commands, func(data []byte) (V, error) {
		var zero V
		value := zero.ProtoReflect().New().Interface().(V)
		return value, proto.Unmarshal(data, value)
	})
}

// decoding returns a Handler that decodes the value of each record before it calls handle.
func decoding[V any, C proto.Message](
	handle func(context.Context, *kgo.Record, V) (Command[C], error),
	commands []proto.Message,
	decode func([]byte) (V, error),
) Handler {
	if handle == nil {
		return Raw[C](nil, commands...)
	}

	return Raw(func(ctx context.Context, record *kgo.Record) (Command[C], error) {
		if record.Value == nil {
			return Command[C]{}, fmt.Errorf("%w: the record has no value; to handle tombstones, use inbound.Raw",
				event.ErrMalformed)
		}

		value, err := decode(record.Value)
		if err != nil {
			return Command[C]{}, fmt.Errorf("%w: decode the value: %w", event.ErrMalformed, err)
		}

		return handle(ctx, record, value)
	}, commands...)
}
