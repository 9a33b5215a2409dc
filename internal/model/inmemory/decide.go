package inmemory

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Decision is the result of a command, before anything has changed.
type Decision struct {
	// Err is nil if the command is accepted. It is an *event.Rejection, unless the application has a bug.
	Err error
	// Streams are those that the handlers have used, beginning with the command's. Events are those that the handlers
	// have returned, which must be discarded if there is an error.
	Streams []*aggregates.TxStream
	Events  []aggregates.TxEvent

	isTransaction bool
}

// Decide decides a command at a time, in the order of the processor's steps, and completes cmd with its version and its
// times. It does not recover from panics.
func (s *Streams) Decide(cmd *wire.Command, body proto.Message, now time.Time) Decision {
	typ, commandType, violation := s.validate(cmd, body)
	if violation != nil {
		return Decision{Err: violation}
	}

	target := s.Load(typ.At(cmd.Tenant, cmd.Stream))
	if conflict := aggregates.CheckPreconditions(cmd, target, now); conflict != nil {
		return Decision{Err: conflict}
	}

	aggregates.CompleteCommand(cmd, target, now)
	var decision Decision
	if commandType.Transaction {
		decision = s.decideTransaction(cmd, body)
	} else {
		decision = s.decideSingleStream(typ, cmd, body, target)
	}

	if decision.Err == nil && cmd.Deadline != "" && len(decision.Events) > 0 {
		decision.Err = aggregates.CheckDeadlineChanges(cmd, target.State, decision.Streams[0].State)
	}
	if decision.Err == nil && cmd.Boundary != "" {
		decision.Err = s.checkUnique(cmd.Tenant, decision.Streams)
	}

	return decision
}

// validate finds the aggregate type and the handler of a command, and returns why the command is invalid, if it is.
func (s *Streams) validate(
	cmd *wire.Command, body proto.Message,
) (typ *aggregates.Type, commandType aggregates.Command, violation error) {
	if typ = s.Type(cmd.Aggregate); typ == nil {
		return nil, commandType, event.Reject(wire.CodeUnknownCommand, "there is no aggregate type %q", cmd.Aggregate)
	}

	commandType, isKnown := typ.CommandOf(cmd.Type)
	switch {
	case typ.Tenanted && cmd.Tenant == "":
		violation = event.Reject(wire.CodeTenantRequired, "%s belong to tenants, but the command names none",
			typ.Plural)
	case cmd.Address().Check() != nil:
		violation = event.Reject(wire.CodeInvalid, "%v", cmd.Address().Check())
	case !isKnown:
		violation = event.Reject(wire.CodeUnknownCommand, "%s has no command %q", typ.Name, cmd.Type)
	case commandType.Step:
		violation = event.Reject(wire.CodeStepOnly, "%s is only a step of transactions, and cannot be sent alone",
			cmd.Type)
	case body != s.validated:
		if rejection := typ.CheckBody(body, s.logs[typ.Name].Personal); rejection != nil {
			violation = rejection
		}
	}

	return typ, commandType, violation
}

func (s *Streams) decideTransaction(cmd *wire.Command, body proto.Message) Decision {
	log := s.logs[cmd.Aggregate]
	tx := &aggregates.Tx{Command: *cmd, Member: log.Member, Personal: log.Personal}
	tx.Load = func(typ *aggregates.Type, id event.StreamID) (aggregates.Snapshot, error) {
		return s.Load(typ.At(cmd.Tenant, id)), nil
	}
	tx.VariantOf = func(typ *aggregates.Type, _ event.StreamID) string { return s.variantFor(typ, cmd) }
	err := tx.Run(body)
	return Decision{Err: err, Streams: tx.Streams, Events: tx.Events, isTransaction: true}
}

// variantFor returns the name of the variant that decides a command or its step, or "" for the default.
func (s *Streams) variantFor(typ *aggregates.Type, cmd *wire.Command) string {
	if s.variantOf == nil {
		return ""
	}

	return s.variantOf(typ, cmd)
}

func (s *Streams) decideSingleStream(
	typ *aggregates.Type, cmd *wire.Command, body proto.Message, target aggregates.Snapshot,
) Decision {
	stream := &aggregates.TxStream{Type: typ, ID: cmd.Stream, Snapshot: target, Before: target, Commanded: true}
	variant, _ := typ.Variant(s.variantFor(typ, cmd))
	bodies, err := variant.Decide(*cmd, body, target.State)
	decision := Decision{Streams: []*aggregates.TxStream{stream}}
	decision.Err = cmp.Or(err, aggregates.CheckEventCount(len(bodies)))
	if decision.Err != nil || len(bodies) == 0 {
		return decision
	}

	for _, eventBody := range bodies {
		message, isMessage := eventBody.(proto.Message)
		if !isMessage || !slices.Contains(typ.Appended, codec.Name(message)) {
			decision.Err = aggregates.Unhandled(eventBody)
			return decision
		}

		stream.Version++
		decision.Events = append(decision.Events,
			aggregates.TxEvent{Stream: stream, Version: stream.Version, Body: eventBody})
	}

	stream.State = typ.Evolve(target.State, bodies...)
	return decision
}
