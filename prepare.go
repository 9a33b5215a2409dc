package cqrsflow

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

// Prepare adds a function that fills in fields of a command before the command is decided. Unlike a command handler,
// the function may do I/O, for example to look up a price. Mark these fields in the schema:
//
//	import "cqrsflow/v1/options.proto";
//	…
//	int32 price = 2 [(cqrsflow.v1.prepared) = true];
//
// The application fails to start if a command has prepared fields but no function, if the function's command has no
// prepared field, or if a reactor sends the command. No sender can set a prepared field: such a command is invalid.
//
// The function runs in the process that sends the command, and is called concurrently. It receives only commands whose
// other fields satisfy their validation rules, and it must not change these fields. It runs before the permission for
// the stream is checked, and again for each repetition of a command, so it must only read. The prepared fields are
// ignored when a repetition is compared with the original command.
//
// The context contains the App ([FromContext]), the sender ([principal.FromContext]) and the tenant
// ([principal.Tenant]). Queries with this context have the sender's permissions, and queries with context.Background()
// fail. To read as the application in the same tenant, pass the principal {Kind: principal.Service, ID: "app"} to
// [principal.NewContext]. The context ends after five seconds.
//
// If the function returns an error, the command has no effect:
//
//   - An error from [event.Reject] reaches the sender with its code and message. Over HTTP, the status is 422. But the
//     retry of an accepted command gets the outcome of that command. To find that out, the rejected command is
//     published, unless it is an HTTP request without an idempotency key. It is never carried out, and the history
//     shows it as invalid, with the code of the rejection.
//   - After a timeout, a network error or an error that wraps [event.ErrUnavailable], the sender gets
//     [event.ErrUnavailable], or the status 503.
//   - Any other error, and a panic, is logged. The sender gets [event.ErrInternal], or the status 500.
//     The same applies if the function returns nil, but a prepared field breaks its validation rules.
//
// For an inbound topic, the function runs after the handler. A temporary error delays the record, and any other error
// counts as a rejection. The subcommands publish and import run the function themselves, so its queries need the
// setting postgres.url there. The lines of an HTTP batch are prepared one after the other, and the lines that remain
// when the time in "Prefer: wait" has passed get 503. The subcommand compare uses the recorded values, and a preview
// does not predict the rejection of a prepared command.
//
// A CEL rule on a field whose message contains a prepared field can end the validation of the other fields early, so
// put such rules on the message.
//
// If a release adds or removes a mark, old and new processes can refuse each other's commands of that type during the
// rolling update, and HTTP callers get 503. To avoid this, add a new command type.
//
// A prepared field can be in a nested message, or in a transaction. The application needs the setting principal.keys,
// even if policies are off. The function runs for commands from HTTP, the console, deadlines, [Client], inbound topics,
// publish and import, and it cannot send commands itself. It does not run for a step of a transaction, whose handler
// sets the fields instead. A command from producer.NewPublisher or another Kafka client is invalid, with the code
// "not_prepared". To import old prices, or to let staff override a price, add a second command without the mark, and
// restrict it with a policy or with [decider.Internal].
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/decisions.md#use-external-data for an example.
func Prepare[C proto.Message](fill func(ctx context.Context, stream event.StreamID, command C) error) Part {
	var f preparer.Func
	var zero C
	if proto.Message(zero) != nil { // otherwise C is an interface type, which New reports
		f.Command = zero.ProtoReflect().Type()
	}

	if fill != nil {
		f.Call = func(ctx context.Context, stream event.StreamID, command proto.Message) error {
			return fill(ctx, stream, command.(C))
		}
	}

	return program.PartOf(program.Entry{Prepare: &f})
}
