// Package preparer runs the functions of cqrsflow.Prepare. Every part of a process that sends commands passes them
// through the process's Preparer before it signs them. See ADR 19.
package preparer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/outage"
)

const (
	// timeout limits one command. It leaves half of an HTTP request's default wait for the decision.
	timeout = 5 * time.Second
	// maxCalls limits the calls of one function that run at once. A function that ignores its context keeps running
	// after the timeout, and would otherwise use up the memory of the process.
	maxCalls = 1000
	// truncationRepeats is how often a function is called again after an unexpected end of input. The pauses add up to
	// more than a second, after which a pool of pgx checks its idle connections.
	truncationRepeats = 5
	truncationPause   = 250 * time.Millisecond
)

// Func is the function that prepares one type of command.
type Func struct {
	Command protoreflect.MessageType
	Call    func(ctx context.Context, stream event.StreamID, command proto.Message) error
	// Personal is true if the command's log has personal fields. Errors about the command then quote no values.
	Personal bool
}

// Name returns the full protobuf name of the command.
func (f Func) Name() string { return string(f.Command.Descriptor().FullName()) }

// Preparer prepares commands. It is safe for concurrent use.
type Preparer struct {
	// ExplainsFailures adds the cause to the rejection for a function that has failed. It is for development, because
	// the cause reveals internal details to the sender. Set it before the first call.
	ExplainsFailures bool

	// functions contains the functions by the name of their command.
	functions map[string]*function
	withApp   func(context.Context) context.Context
	log       *slog.Logger
}

// function is a Func with the state of its calls.
type function struct {
	Func
	fingerprint string
	// calls enforces maxCalls, and divides the calls among the senders.
	calls *share.Pool
}

// New returns a Preparer. withApp adds the App to the context of each call.
func New(funcs []Func, withApp func(context.Context) context.Context, log *slog.Logger) *Preparer {
	p := &Preparer{functions: map[string]*function{}, withApp: withApp, log: log}
	for _, f := range funcs {
		p.functions[f.Name()] = &function{
			Func:        f,
			fingerprint: prepared.Fingerprint(f.Command.Descriptor()),
			calls:       share.NewPool(maxCalls),
		}
	}

	return p
}

// Prepare fills in the prepared fields of a command, sets command.Prepared, and returns the new body. If the command's
// type has no prepared fields, or if p is nil, it returns the body unchanged.
//
// The error wraps event.ErrUnavailable, or it is an *event.Rejection, which the sender may see.
func (p *Preparer) Prepare(
	ctx context.Context,
	sender principal.Principal,
	command *wire.Command,
	body wire.Body,
) (wire.Body, error) {
	command.Prepared = "" // only this function may set the field
	if p == nil || p.functions[command.Type] == nil {
		return body, nil
	}

	f := p.functions[command.Type]
	input, err := f.decodeInput(command, body)
	if err != nil {
		return body, err
	}

	if err := ctx.Err(); err != nil { // for example, in the remaining lines of a batch that has used up its time
		return body, fmt.Errorf("%w: prepare %s: %w", event.ErrUnavailable, command.Type, err)
	}

	ctx = context.WithValue(p.withApp(ctx), runningKey{}, true)
	ctx = principal.NewContext(ctx, sender)
	// The tenant is selected explicitly, so that it remains if the function acts as a service.
	ctx = principal.WithTenant(ctx, cmp.Or(command.Tenant, principal.Tenant(ctx)))

	data, err := f.runUntilCertain(ctx, command.Stream, input)
	if err != nil {
		return body, p.report(ctx, command, err)
	}

	command.Prepared = f.fingerprint
	return wire.Body{ContentType: codec.ContentTypeProtobuf, Data: data}, nil
}

// decodeInput decodes and validates the body that the sender has provided. The error is an *event.Rejection.
func (f *function) decodeInput(command *wire.Command, body wire.Body) (proto.Message, error) {
	input := f.Command.New().Interface()
	err := codec.Unmarshal(body.ContentType, body.Data, input)
	if err == nil {
		err = codec.CheckIntegers(body.ContentType, body.Data, input)
	}
	if err != nil {
		return nil, &event.Rejection{Code: wire.CodeMalformed, Message: err.Error()}
	}

	fields := codec.ValidateUnprepared(input, codec.WordingFor(f.Personal))
	if len(fields) == 0 && command.CausationID == "" { // as in the processor; NUL would break the function's queries
		fields = codec.FindNUL(body.Data, input)
	}
	if len(fields) > 0 {
		return nil, &event.Rejection{
			Code:    wire.CodeInvalid,
			Message: "the command " + wire.BreaksSchema,
			Fields:  fields,
		}
	}

	return input, nil
}

// runUntilCertain calls run within the timeout. After an unexpected end of input, only further calls can tell a broken
// connection from a truncated value: a new connection either works, or fails with an error that is clearly an outage.
func (f *function) runUntilCertain(ctx context.Context, stream event.StreamID, input proto.Message) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	for repeats := 0; ; repeats++ {
		data, err := f.run(ctx, stream, input)
		isDoubtful := outage.IsTruncation(err) && !outage.Is(err)
		if !isDoubtful || repeats == truncationRepeats {
			return data, err
		}

		if backoff.Sleep(ctx, truncationPause) != nil {
			return nil, fmt.Errorf("no time to repeat the call after an unexpected end of input: %w", ctx.Err())
		}
	}
}

// run calls the function on a copy of input, and returns the encoded result. It returns when ctx ends, even if the
// function does not.
func (f *function) run(ctx context.Context, stream event.StreamID, input proto.Message) ([]byte, error) {
	endCall, err := f.calls.Acquire(ctx, share.HolderOf(principal.FromContext(ctx), principal.Tenant(ctx)), 1)
	if err != nil {
		return nil, fmt.Errorf("no call could start in time, because too many are running: %w", err)
	}

	output := proto.Clone(input)
	returned := usercode.Go(func() error {
		defer endCall()
		return f.Call(ctx, stream, output)
	})

	select {
	case err := <-returned:
		if err != nil {
			return nil, usercode.RedactError(err)
		}
	case <-ctx.Done():
		return nil, fmt.Errorf("the function did not return in time: %w", ctx.Err())
	}

	// The digest of a command covers all other fields, so a change would make a retry look like another command.
	if !proto.Equal(prepared.Cleared(output), input) {
		return nil, errors.New("the function has changed a field that lacks the option (cqrsflow.v1.prepared)")
	}

	data, err := codec.MarshalKnown(output)
	if err != nil {
		return nil, err
	}

	return data, checkPreparedFields(output)
}

// checkPreparedFields returns an error if a prepared field breaks its rules, which only the function can have caused.
// Rules of a whole message are left to the processor, because the sender's fields may be at fault.
func checkPreparedFields(command proto.Message) error {
	for _, invalid := range codec.Validate(command) {
		if prepared.Covers(command.ProtoReflect().Descriptor(), invalid.Field) {
			return fmt.Errorf("the function has left the prepared field %s invalid: %s", invalid.Field, invalid.Message)
		}
	}

	return nil
}

// report logs the error of a function, and returns the error for the sender. Apart from a rejection, the result does
// not wrap the function's error. Its category would be mistaken for a statement about the command, such as
// event.ErrNotFound or event.ErrOutcomeUnknown.
func (p *Preparer) report(ctx context.Context, command *wire.Command, err error) error {
	log := p.log.With("command", command.Type, "commandId", command.ID, "stream", command.Address().String())
	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		if command.CausationID != "" { // as in the processor: usually no caller waits for such a command
			log.Warn("a command that an event caused was rejected while it was prepared", "error", err)
		}

		return rejection
	}

	if errors.Is(ctx.Err(), context.Canceled) { // the sender has given up
		return fmt.Errorf("%w: prepare %s: %w", event.ErrUnavailable, command.Type, ctx.Err())
	}

	if outage.Is(err) || errors.Is(err, context.DeadlineExceeded) {
		log.Warn("a command cannot be prepared at present", "error", err)
		return fmt.Errorf("%w: prepare %s: %s", event.ErrUnavailable, command.Type, err.Error())
	}

	log.Error("preparing a command failed", "error", err, usercode.Stack(err))
	message := "the command could not be prepared; the server's log has the reason"
	if p.ExplainsFailures {
		cause := err.Error()
		if p.functions[command.Type].Personal {
			cause = usercode.WithheldCause
		}

		message = usercode.Explain(message, cause, err)
	}

	return &event.Rejection{Code: wire.CodeInternal, Message: message}
}

type runningKey struct{}

// IsRunning reports whether ctx is the context of a Func, or is derived from one.
func IsRunning(ctx context.Context) bool { return ctx.Value(runningKey{}) != nil }

// ErrSend is returned to a function of cqrsflow.Prepare that sends a command.
var ErrSend = fmt.Errorf("%w: a function of cqrsflow.Prepare must not send commands, because it runs "+
	"before the permission is checked, and again for each repetition", event.ErrConfig)
