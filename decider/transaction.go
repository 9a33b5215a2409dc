package decider

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Boundary puts the aggregate into the consistency boundary with the given name. Within a boundary, a [Transaction] can
// change several streams atomically, and [Unique] constraints are enforced. The name follows the same rules as the name
// of an aggregate.
//
// A boundary limits throughput. Its aggregate types share one set of topics, and all streams of a tenant are on one
// partition. Each tenant therefore has a single writer. An application without tenants has a single writer for the
// whole boundary. If the rules allow it, use [KeyedBoundary] instead.
//
// You can add new aggregate types to a boundary at any time. Moving a type that already has topics into or out of a
// boundary requires a migration.
func Boundary(name string) Option {
	return optionFunc(func(d *definition) {
		d.typ.Boundary = name
		d.typ.Keyed = false
	})
}

// Shared declares that the aggregate's streams belong to no tenant, in an application that uses cqrsflow.Tenants. An
// example is a price list for all tenants. On a shared stream, a tenant's user has the ID and roles that
// principal.Principal.OutsideTenant returns.
//
// Within a [Boundary], either all aggregate types are shared or none is.
func Shared() Option {
	return optionFunc(func(d *definition) { d.typ.Shared = true })
}

// Transaction adds the handler for commands of type C that involve several streams. The handler f can use any stream in
// the aggregate's [Boundary], through [Aggregate.Read] and [Aggregate.Do]. If f returns nil, the events of all steps
// are appended atomically. Otherwise no events are appended. Transactions are serializable, because the boundary runs
// one command of a tenant, or of a partition key, at a time.
//
// For clients, a transaction is an ordinary command with one endpoint, one outcome and one idempotency key. The stream
// that the command is sent to, tx.Stream, is called the target. The target does not have to exist or to change. Only
// the transaction's policy is checked, against the target's state. The policies of the steps are not checked.
//
// Like every handler, f must be pure. It can use up to 1,000 streams and append up to 1,000 events. The size limit for
// one event (ProcessorConfig.EventBytes) applies to all of these events together.
//
// The handler usually refers to its own aggregate, and Go does not allow that in the initializer of the aggregate's
// variable. Therefore, add the transaction with [Aggregate.With], and pass the result to the application:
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
//
// The idempotency key and the header If-Match refer to the target. The response contains the target's state, and lists
// the events with their streams, except for the streams that the caller may not read. To get the states of the other
// streams, send the header "Prefer: return=all-states", or use producer.WithAllStates.
func Transaction[C proto.Message](f func(tx *Tx, command C) error, options ...CommandOption) Option {
	return optionFunc(func(d *definition) {
		var command C
		if d.register("Transaction", "command", command) &&
			d.requireFunc("Transaction for "+string(nameOf(command)), f == nil) {
			d.addCommand(handler{
				message: command,
				Command: aggregates.Command{Transaction: true},
				transact: func(tx *aggregates.Tx, command any) error {
					described := CommandInfo(aggregates.HandlerCommandOf(&tx.Command))
					if target := tx.Streams[0]; aggregates.IsAbsent(target.State) {
						described.Version = 0
					}

					return f(&Tx{CommandInfo: described, engine: tx}, command.(C))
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

// Tx gives the handler of a [Transaction] access to streams. Pass it to [Aggregate.Read] and [Aggregate.Do]. A Tx is
// valid only until the handler returns, and is not safe for concurrent use.
type Tx struct {
	// CommandInfo describes the transaction. Its Stream is the ID of the target, and its Version is the target's
	// version before the transaction.
	CommandInfo
	engine *aggregates.Tx
}

// Read returns the state and the version of a stream within a transaction, including the effects of earlier steps. If
// the stream does not exist or has been deleted, Read returns the empty state and version 0. The caller must not modify
// the state.
//
// Read also returns the empty state and version 0 if the stream cannot be used, for example because its ID is invalid
// or has another partition key, or because its type is outside the boundary. The transaction is then rejected for that
// reason, regardless of what its handler returns.
func (a *Aggregate[S]) Read(tx *Tx, id event.StreamID) (S, event.Version) {
	stream, _ := tx.engine.Read(a.name, id) // tx.engine records the error and fails the transaction
	return a.stateOf(stream)
}

// Do runs one step of a transaction. It decides a command on a stream, using the handler that the application has
// registered, and returns the new state. Later steps see the effect. The caller must not modify the state. The command
// can also be an event that the aggregate has declared with [Records].
//
// If the handler rejects the command, the step has no effect, and Do returns the unchanged state and the
// [*event.Rejection]. Return that error to reject the whole transaction, or continue with a different step.
//
// Any other failure, such as a command that violates the validation rules of its schema, rejects the transaction, even
// if the transaction's handler returns nil.
func (a *Aggregate[S]) Do(tx *Tx, id event.StreamID, command proto.Message) (S, error) {
	stream, err := tx.engine.Do(a.name, id, command)
	state, _ := a.stateOf(stream)
	return state, err
}

func (a *Aggregate[S]) stateOf(stream *aggregates.TxStream) (state S, version event.Version) {
	if stream == nil || !stream.Exists() || aggregates.IsDeleted(stream.State) {
		return state.ProtoReflect().New().Interface().(S), 0
	}

	return stream.State.(S), stream.Version
}

// Unique adds a unique constraint: within a tenant, no two streams of this type may have the same value in a field of
// their state. A command or transaction that would create a duplicate appends no events. It is rejected with the code
// "not_unique" and the field's name. The aggregate needs a [Boundary], but the boundary does not need any other
// aggregate. In a [KeyedBoundary], use [UniquePerKey].
//
// The field must be a string or an integer. Use its name in the schema or in JSON, with dots for nested fields: "email"
// or "contact.email". In a repeated field, the constraint applies to each element. The empty string and 0 are exempt,
// so clearing the field releases its value. Constraints are checked at the end of a transaction, so two streams can
// swap their values.
//
// The processor keeps an index of the values in its local store, which is rebuilt when a constraint is added or
// changed. The rebuild logs existing duplicates, and their streams remain usable. With a constraint, restoring the
// local store takes longer, because the state of each restored stream must be computed from its events. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/limits.md for the cost.
//
// The rejection names neither the value nor the other stream, because the caller may not be permitted to see them. To
// make a combination of fields unique, keep one field in the state that contains both values, such as
// "room-7/2026-05-04". To find a stream by its value, add the field to cqrsflow.List. With [IgnoreCase], the list's
// filter also ignores case.
func Unique(field string, options ...UniqueOption) Option {
	return uniqueOption(uniqueConstraint{}, field, options)
}

// uniqueOption returns the option that adds a constraint of the given kind for a field.
func uniqueOption(kind uniqueConstraint, field string, options []UniqueOption) Option {
	return optionFunc(func(d *definition) {
		u, err := aggregates.NewUnique(d.state.ProtoReflect().Descriptor(), field)
		if err != nil {
			d.addMistake("Unique: %v", err)
			return
		}

		constraint := kind
		constraint.Unique = u
		for _, option := range options {
			option.applyToUnique(&constraint)
		}

		d.unique[constraint.Field] = constraint
	})
}

// UniqueOption configures a [Unique] constraint. The only option is [IgnoreCase].
type UniqueOption interface {
	applyToUnique(*uniqueConstraint)
}

type uniqueConstraint struct {
	aggregates.Unique
	// isPerKey is set by UniquePerKey.
	isPerKey bool
}

type uniqueOptionFunc func(*uniqueConstraint)

func (f uniqueOptionFunc) applyToUnique(u *uniqueConstraint) { f(u) }

// IgnoreCase makes [Unique] ignore differences in case, in invisible and control characters, and in Unicode
// normalization (NFKC). It affects only the comparison: the state keeps the original text.
//
// Values still differ if one has an additional space, or if they have similar letters from different scripts, such as
// the Latin a and the Cyrillic а. If that matters, forbid such characters with a validation rule. A list's filter on
// such a field also ignores case, except for some letters of rarely used alphabets.
var IgnoreCase UniqueOption = uniqueOptionFunc(func(u *uniqueConstraint) { u.IgnoreCase = true })
