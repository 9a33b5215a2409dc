package aggregates

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// MaxTxStreams limits the streams that a transaction reads or sends commands to. MaxTxEvents limits the events that it
// appends. The limits exist because all other commands of the partition wait for the transaction, and because
// projections hold all of its events in memory.
const (
	MaxTxStreams = 1000
	MaxTxEvents  = 1000
)

// Tx is a transaction that is being decided. It only collects events and states, so its caller can either append all
// events or discard them. The processor, `cqrsflow compare` and package inmemory all use Tx, with different Load
// functions. It is not safe for concurrent use.
type Tx struct {
	// Command is the transaction's command. The stream that this command is sent to is called the target.
	Command wire.Command
	// Member returns the aggregate type that the application has registered under a name, or nil if the boundary has no
	// such type.
	Member func(name string) *Type
	// Load returns a stream as it was before the transaction. The state is not modified. An error fails the
	// transaction.
	Load func(t *Type, id event.StreamID) (Snapshot, error)
	// VariantOf returns the name of the variant that decides the commands of a stream, which has been loaded before.
	// If VariantOf is nil or returns "", the default variant decides.
	VariantOf func(t *Type, id event.StreamID) string
	// Personal is true if the boundary has personal fields. The errors of an invalid step then quote no values.
	Personal bool

	// Streams are the streams that the transaction has used, in order, beginning with the target. Events are in the
	// order of the steps.
	Streams []*TxStream
	Events  []TxEvent

	// byID indexes Streams.
	byID map[txKey]*TxStream
	// failed is an error that ends the transaction even if its handler ignores the error. The rejection of a step is
	// not recorded here, so that the handler can try a different step.
	failed error
}

// txKey identifies a stream within a transaction.
type txKey struct {
	aggregate string
	id        event.StreamID
}

// TxStream is a stream with the changes that a transaction has made so far.
type TxStream struct {
	Type *Type
	ID   event.StreamID
	Snapshot
	// Before is the stream before the transaction, as Tx.Load returned it. Commanded is true if the stream is the
	// target, or a step was attempted on it.
	Before    Snapshot
	Commanded bool
}

// Changed reports whether the transaction has events for the stream.
func (s *TxStream) Changed() bool { return s.Version > s.Before.Version }

// TxEvent is an event of a transaction, with its version in its stream.
type TxEvent struct {
	Stream  *TxStream
	Version event.Version
	Body    any
}

// Run decides the transaction. After an error, the caller must discard Events. A rejection is an *event.Rejection. Any
// other error comes from Load or indicates a bug in the application. Run does not recover from panics.
func (tx *Tx) Run(body any) error {
	target, err := tx.Read(tx.Command.Aggregate, tx.Command.Stream)
	if err != nil {
		return err
	}

	target.Commanded = true
	if IsDeleted(target.State) {
		return RejectDeleted(target.Type.Name, target.ID)
	}

	err = tx.variant(target).Transact(tx, body)
	if tx.failed != nil {
		return tx.failed
	}

	return err
}

// variant returns the variant that decides the commands of a stream in this transaction.
func (tx *Tx) variant(stream *TxStream) Variant {
	if tx.VariantOf != nil {
		if v, ok := stream.Type.Variant(tx.VariantOf(stream.Type, stream.ID)); ok {
			return v
		}
	}

	return stream.Type.Funcs.Variants[0]
}

// Fail makes the transaction fail regardless of what its handler returns. If Fail is called more than once, it keeps
// and returns the error of the first call.
func (tx *Tx) Fail(err error) error {
	if tx.failed == nil {
		tx.failed = err
	}

	return tx.failed
}

// Read returns a stream, including the effects of earlier steps.
func (tx *Tx) Read(aggregate string, id event.StreamID) (*TxStream, error) {
	if tx.failed != nil {
		return nil, tx.failed
	}

	if stream := tx.byID[txKey{aggregate, id}]; stream != nil {
		return stream, nil
	}

	typ := tx.Member(aggregate)
	switch {
	case typ == nil:
		return nil, tx.Fail(event.Reject(wire.CodeOutsideBoundary,
			"the transaction %s uses the aggregate type %s, which this program does not have in the boundary %s",
			tx.Command.Type, aggregate, tx.Command.Boundary))
	case event.CheckStreamID(id) != nil:
		return nil, tx.Fail(event.Reject(wire.CodeInvalid,
			"%.140q is not valid as the ID of a %s: it needs 1 to %d characters of A-Z a-z 0-9 . _ : -",
			id, aggregate, maxsize.StreamID))
	case typ.PartitionKey(id) != typ.PartitionKey(tx.Command.Stream):
		return nil, tx.Fail(event.Reject(wire.CodeOutsideKey,
			"the transaction of %s/%s cannot use %s/%s: all of its streams need the partition key %s, which is the "+
				"part of an ID before the first colon",
			tx.Command.Aggregate, tx.Command.Stream, aggregate, id, tx.Command.Stream.PartitionKey()))
	case len(tx.Streams) == MaxTxStreams:
		return nil, tx.Fail(event.Reject(wire.CodeTransactionTooLarge, "the transaction would use more than %d streams",
			MaxTxStreams))
	}

	before, err := tx.Load(typ, id)
	if err != nil {
		return nil, tx.Fail(err)
	}
	if tx.byID == nil {
		tx.byID = map[txKey]*TxStream{}
	}

	stream := &TxStream{Type: typ, ID: id, Snapshot: before, Before: before}
	tx.byID[txKey{aggregate, id}] = stream
	tx.Streams = append(tx.Streams, stream)
	return stream, nil
}

// Do decides one step, which is a command to one stream. The stream's state includes the effects of earlier steps. If
// the aggregate rejects the command, the step has no effect, and Do returns both the stream and the rejection.
func (tx *Tx) Do(aggregate string, id event.StreamID, body proto.Message) (*TxStream, error) {
	stream, err := tx.Read(aggregate, id)
	if err != nil {
		return nil, err
	}

	step := tx.Command
	step.Type = codec.Name(body)
	step.Aggregate = aggregate
	step.Stream = id
	step.Version = stream.Version
	step.ExpectedVersion = nil
	if command, ok := stream.Type.CommandOf(step.Type); !ok || command.Transaction {
		return nil, tx.Fail(fmt.Errorf(
			"%w: the step %s must be a command that %s has added with decider.Handle or decider.Records",
			event.ErrUnknownType, step.Type, aggregate))
	}

	if fields := stream.Type.Violations(body, tx.Personal); len(fields) > 0 {
		return nil, tx.Fail(&event.Rejection{
			Code:    wire.CodeInvalid,
			Message: "the step " + step.Type + " " + wire.BreaksSchema,
			Fields:  fields,
		})
	}

	stream.Commanded = true
	bodies, err := tx.variant(stream).Decide(step, body, stream.State)
	switch rejection, rejected := errors.AsType[*event.Rejection](err); {
	case err != nil && !rejected:
		return nil, tx.Fail(fmt.Errorf("the step %s: %w", step.Type, err))
	case rejected && rejection.Code == wire.CodeInvalidDataSubject: // like any other invalid step
		return nil, tx.Fail(err)
	case err != nil || len(bodies) == 0:
		return stream, err
	}

	if len(tx.Events)+len(bodies) > MaxTxEvents {
		return nil, tx.Fail(event.Reject(wire.CodeTransactionTooLarge,
			"the transaction would append more than %d events",
			MaxTxEvents))
	}

	state := stream.Type.Funcs.Copy(stream.State)
	for _, eventBody := range bodies {
		message, isMessage := eventBody.(proto.Message)
		canAppend := isMessage && slices.Contains(stream.Type.Appended, codec.Name(message))
		if !canAppend {
			return nil, tx.Fail(Unhandled(eventBody))
		}

		// The event may share memory with the step's command, which the handler may reuse for the next step.
		eventBody = stream.Type.Funcs.Copy(eventBody)
		state = stream.Type.Update(state, eventBody)
		stream.Version++
		tx.Events = append(tx.Events, TxEvent{Stream: stream, Version: stream.Version, Body: eventBody})
	}

	stream.State = state
	return stream, nil
}
