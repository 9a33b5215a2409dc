package aggregates

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// The codes of rejections that transactions and unique constraints cause. Package producer exports them.
const (
	CodeInvalid             = "invalid_command"
	CodeNotUnique           = "not_unique"
	CodeOutsideBoundary     = "outside_boundary"
	CodeTransactionTooLarge = "transaction_too_large"
)

// The limits of a transaction: the streams that it reads or commands, and the events that it appends. All other
// commands of its partition wait for it, and read models hold it in memory as a whole.
const (
	MaxTxStreams = 1000
	MaxTxEvents  = 1000
)

// Tx is a transaction while it is decided. It only collects events and states, and changes nothing, so whoever runs it
// can append all of it or drop it. The processor, `compare` and package decidertest run the same Tx, and differ in
// Load. It is not safe for concurrent use.
type Tx struct {
	// Command is the transaction's own. Its stream is the subject.
	Command event.Command
	// Member returns the program's own aggregate type with a name, or nil if the boundary has none.
	Member func(name string) *Type
	// Load returns a stream as it was before the transaction. The state is not modified. An error fails the
	// transaction.
	Load func(t *Type, id event.StreamID) (Snapshot, error)
	// Variants names the variants that decide, by aggregate type. For the others, the default does.
	Variants map[string]string

	// Streams are those that have been used, in order, the subject first. Events are in the order of the steps.
	Streams []*TxStream
	Events  []TxEvent

	byID map[txKey]*TxStream
	// failed ends the transaction even if its function ignores the error. An aggregate's rejection does not, so that a
	// function can try something else.
	failed error
}

type txKey struct {
	aggregate string
	id        event.StreamID
}

// TxStream is a stream as a transaction has left it so far.
type TxStream struct {
	Type *Type
	ID   event.StreamID
	Snapshot
	// Before is what Load has returned. Commanded reports whether a step was tried on it.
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

// Run decides the transaction. After an error, Events must be dropped. A rejection is an *event.Rejection; any other
// error is that of Load, or a bug in the program. Panics are passed on.
func (tx *Tx) Run(body any) error {
	subject, err := tx.Read(tx.Command.Aggregate, tx.Command.Stream)
	if err != nil {
		return err
	}

	subject.Commanded = true
	err = tx.variant(subject.Type).Transact(tx, body)
	if tx.failed != nil {
		return tx.failed
	}

	return err
}

func (tx *Tx) variant(t *Type) Variant {
	if v, ok := t.Variant(tx.Variants[t.Name]); ok {
		return v
	}

	return t.Funcs.Variants[0]
}

// Fail makes the transaction fail, whatever its function returns. It returns the first such error.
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

	if s := tx.byID[txKey{aggregate, id}]; s != nil {
		return s, nil
	}

	t := tx.Member(aggregate)
	switch {
	case t == nil:
		return nil, tx.Fail(event.Reject(CodeOutsideBoundary,
			"the transaction %s uses the aggregate type %s, which this program does not have in the boundary %s",
			tx.Command.Type, aggregate, tx.Command.Boundary))
	case event.CheckStreamID(id) != nil:
		return nil, tx.Fail(event.Reject(CodeInvalid,
			"%.140q is not valid as the ID of a %s: it needs 1 to %d characters of A-Z a-z 0-9 . _ : -",
			id, aggregate, event.MaxStreamID))
	case len(tx.Streams) == MaxTxStreams:
		return nil, tx.Fail(event.Reject(CodeTransactionTooLarge, "the transaction would use more than %d streams",
			MaxTxStreams))
	}

	before, err := tx.Load(t, id)
	if err != nil {
		return nil, tx.Fail(err)
	}
	if tx.byID == nil {
		tx.byID = map[txKey]*TxStream{}
	}

	s := &TxStream{Type: t, ID: id, Snapshot: before, Before: before}
	tx.byID[txKey{aggregate, id}] = s
	tx.Streams = append(tx.Streams, s)
	return s, nil
}

// Do decides a step: a command of an aggregate, on the stream as earlier steps have left it. If the aggregate rejects
// it, the step has no effect, and the stream is returned with the error.
func (tx *Tx) Do(aggregate string, id event.StreamID, body proto.Message) (*TxStream, error) {
	s, err := tx.Read(aggregate, id)
	if err != nil {
		return nil, err
	}

	c := tx.Command
	c.Type = schemas.Name(body)
	c.Aggregate = aggregate
	c.Stream = id
	c.Version = s.Version
	c.ExpectedVersion = nil
	if known, ok := s.Type.CommandOf(c.Type); !ok || known.Transaction {
		return nil, tx.Fail(fmt.Errorf("%w: the step %s must be a command that %s has added with decider.Handle",
			event.ErrUnknownType, c.Type, aggregate))
	}

	if fields := s.Type.Codec.ValidateCommand(body); len(fields) > 0 {
		return nil, tx.Fail(&event.Rejection{
			Code:    CodeInvalid,
			Message: "the step " + c.Type + " breaks the rules of its schema",
			Fields:  fields,
		})
	}

	s.Commanded = true
	bodies, err := tx.variant(s.Type).Decide(c, body, s.State)
	if _, rejected := errors.AsType[*event.Rejection](err); err != nil && !rejected {
		return nil, tx.Fail(fmt.Errorf("the step %s: %w", c.Type, err))
	}
	if err != nil || len(bodies) == 0 {
		return s, err
	}

	if len(tx.Events)+len(bodies) > MaxTxEvents {
		return nil, tx.Fail(event.Reject(CodeTransactionTooLarge, "the transaction would append more than %d events",
			MaxTxEvents))
	}

	state := s.Type.Funcs.Copy(s.State)
	for _, b := range bodies {
		if m, ok := b.(proto.Message); !ok || !slices.Contains(s.Type.Appended, schemas.Name(m)) {
			return nil, tx.Fail(Unhandled(b))
		}

		// The event may share memory with the step's command, which the function may use again for the next step.
		b = s.Type.Funcs.Copy(b)
		state = s.Type.Update(state, b)
		s.Version = s.Version + 1
		tx.Events = append(tx.Events, TxEvent{Stream: s, Version: s.Version, Body: b})
	}

	s.State = state
	return s, nil
}
