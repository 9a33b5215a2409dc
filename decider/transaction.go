package decider

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Boundary puts the aggregate into a consistency boundary: all aggregate types with the same name here, which is like
// an aggregate's. Within it, a [Transaction] can change several streams atomically, and [Unique] holds.
//
// The types of a boundary share one set of topics, and all their streams of one tenant are on one partition. So that
// tenant has one writer, and a program without tenants has one for the whole boundary; docs/limits.md has the rates. An
// aggregate type that has topics cannot enter or leave a boundary without a migration, but new types can be added.
func Boundary(name string) Option {
	return optionFunc(func(d *definition) { d.typ.Boundary = name })
}

// Shared declares that the aggregate's streams belong to no tenant, in a program with cqrsflow.Tenants: a price list,
// for example. For them, a tenant's user counts as principal.Principal.Outside says. All types of a boundary must be
// shared, or none.
func Shared() Option {
	return optionFunc(func(d *definition) { d.typ.Shared = true })
}

// Transaction adds the command C, whose handler reads and commands any streams of the aggregate's [Boundary], with
// [Aggregate.Read] and [Aggregate.Do]. If f returns nil, the events of all steps are appended together; otherwise none.
// Transactions are serializable: nothing else happens in the tenant's boundary meanwhile.
//
// To callers it is a command like those of [Handle], with one endpoint, one outcome and one idempotency key. The stream
// that it is sent to is its subject, tx.Stream, which need neither exist nor change. Only the transaction's own policy
// is checked, on the subject's state. f must be pure like any handler. It may use 1,000 streams, and append 1,000
// events that have the size of one event (ProcessorConfig.EventBytes) together.
//
// f usually names the aggregate itself, which Go does not allow in that variable's own initializer. So add it with
// [Aggregate.With], and give the result to the program:
//
//	var Students = student.Aggregate.With(decider.Transaction(enrol))
//
//	func enrol(tx *decider.Tx, cmd *schoolv1.Enrol) error {
//		if _, err := course.Aggregate.Do(tx, event.StreamID(cmd.Course), &coursev1.TakeSeat{}); err != nil {
//			return err // course_full: the caller's 409
//		}
//		_, err := student.Aggregate.Do(tx, tx.Stream, &studentv1.Join{Course: cmd.Course})
//		return err
//	}
func Transaction[C proto.Message](f func(tx *Tx, command C) error, options ...CommandOption) Option {
	return optionFunc(func(d *definition) {
		var command C
		if d.claim("Transaction", "command", command) && d.given("Transaction for "+string(nameOf(command)), f == nil) {
			d.handle(handler{
				message: command,
				Command: aggregates.Command{Transaction: true},
				transact: func(tx *aggregates.Tx, command any) error {
					metadata := Command(aggregates.MetadataOf(&tx.Command))
					return f(&Tx{Command: metadata, engine: tx}, command.(C))
				},
			}, options)
		}
	})
}

// Step marks a command that only transactions may use. If the command is sent by itself, even by an admin or a reactor,
// the processor rejects it with the code "step_only". Use Step to guarantee, for example, that a wallet is never
// credited unless another wallet is debited.
var Step CommandOption = commandOptionFunc(func(h *handler) {
	h.Public = false
	h.Step = true
})

// Tx is a transaction while its handler runs. It is valid only during that call, and not safe for concurrent use.
type Tx struct {
	// Command is the transaction's metadata. Stream is the ID of its subject, Version the subject's version before the
	// transaction.
	Command
	engine *aggregates.Tx
}

// Read returns the state and the version of a stream, including the effects of earlier steps; the empty state and 0 if
// it does not exist. The state must not be modified.
//
// If the stream cannot be used, because its ID is invalid or its type is outside the boundary, for example, Read
// returns the same as for one that does not exist, and the transaction is rejected with that reason whatever its
// handler returns.
func (a *Aggregate[S]) Read(tx *Tx, id event.StreamID) (S, event.Version) {
	s, _ := tx.engine.Read(a.name, id) // the transaction keeps the error
	return a.stateOf(s)
}

// Do is a step of a transaction. It decides one of the aggregate's commands on a stream, with the handler that the
// program has registered, and returns the state after it, which must not be modified. Later steps see its effect.
//
// If the aggregate rejects the command, the error is that *event.Rejection, the step has no effect, and the state is
// the one that caused it. Return the error to reject the whole transaction, or try something else. Any other error,
// such as a command that breaks the rules of its schema, rejects the transaction whatever its handler returns.
func (a *Aggregate[S]) Do(tx *Tx, id event.StreamID, command proto.Message) (S, error) {
	s, err := tx.engine.Do(a.name, id, command)
	state, _ := a.stateOf(s)
	return state, err
}

func (a *Aggregate[S]) stateOf(s *aggregates.TxStream) (state S, v event.Version) {
	if s == nil {
		return state.ProtoReflect().New().Interface().(S), 0
	}

	return s.State.(S), s.Version
}

// Unique is a unique constraint: no two streams of this type in one tenant may have the same value in a field of their
// state. A command or transaction that would end with a duplicate is rejected with the code "not_unique" and the
// field's name, and appends nothing. It needs a [Boundary], if only of this type.
//
// The field is a string or an integer, named as in the schema or in JSON, with dots for nested ones: "email",
// "contact.email". If it is repeated, each element is unique. An empty string and 0 claim nothing, so clearing the
// field releases the value. Only the end of a transaction counts, so two streams can swap their values.
//
// The index is in the processor's local store, which is rebuilt when a constraint is added or changed. Duplicates from
// before stay usable, and are logged then. Each restore of the store has to fold the streams that it reads;
// docs/limits.md has the price.
func Unique(field string, options ...UniqueOption) Option {
	return optionFunc(func(d *definition) {
		u, err := aggregates.NewUnique(d.state.ProtoReflect().Descriptor(), field)
		if err != nil {
			d.mistake("Unique: %v", err)
			return
		}

		constraint := uniqueConstraint{u}
		for _, option := range options {
			option.applyToUnique(&constraint)
		}

		d.unique[constraint.Field] = constraint.Unique
	})
}

// UniqueOption configures a [Unique] constraint. The only option is [IgnoreCase].
type UniqueOption interface {
	applyToUnique(*uniqueConstraint)
}

type uniqueConstraint struct{ aggregates.Unique }

type uniqueOptionFunc func(*uniqueConstraint)

func (f uniqueOptionFunc) applyToUnique(u *uniqueConstraint) { f(u) }

// IgnoreCase makes [Unique] ignore differences in case, in invisible and control characters, and in Unicode
// normalization (NFKC). It affects only the comparison: the state keeps the original text.
var IgnoreCase UniqueOption = uniqueOptionFunc(func(u *uniqueConstraint) { u.IgnoreCase = true })
