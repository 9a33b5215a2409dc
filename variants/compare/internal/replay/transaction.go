package replay

import (
	"errors"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// transaction contains the data of a task whose command is a transaction. The streams that a transaction uses are known
// only while it is decided, and may differ between the variants. A transaction is therefore alone in its batch, and
// loads its streams before any later event is folded.
type transaction struct {
	// log is the boundary that contains the aggregate types of the transaction.
	log *aggregates.Type
	// comparedType is the aggregate type that is compared. If the command is addressed to another type,
	// assignedVariant is the variant of that type that an experiment has assigned to it.
	comparedType, assignedVariant string
	// defaults were the default variants when the command was decided live.
	defaults wire.DefaultVariants

	// mu guards the fields below, because an abandoned goroutine may continue to run.
	mu sync.Mutex
	// states is nil once the batch is done.
	states *states
	// loaded keeps the snapshots that each variant has loaded, so that the transaction can be repeated later to measure
	// its speed.
	loaded [2]map[event.StreamKey]aggregates.Snapshot
	// entries are the streams that the transaction has loaded in the replay or changed live.
	entries map[event.StreamKey]*entry
	// err is the last error from loading a state.
	err error
	// loadsErased reports that a variant has tried to load a stream with an erased event.
	loadsErased bool
}

var errNotLoaded = errors.New("the transaction loads a stream that it did not load in its first run")

// run decides the transaction with a variant.
func (x *transaction) run(side int, variant string, command wire.Command, body any) (*aggregates.Tx, error) {
	tx := &aggregates.Tx{
		Command: command,
		Member:  x.log.Member,
		VariantOf: func(t *aggregates.Type, _ event.StreamID) string {
			if t.Name == x.comparedType {
				return variant
			}

			return x.servedVariant(t, command.Aggregate)
		},
		Load: func(t *aggregates.Type, id event.StreamID) (aggregates.Snapshot, error) {
			return x.load(side, t.At(command.Tenant, id).Key())
		},
	}
	return tx, tx.Run(body)
}

// servedVariant returns the variant that has decided live for another aggregate type than the compared one, or "" if
// that is not known. target is the type to which the command is addressed.
func (x *transaction) servedVariant(t *aggregates.Type, target string) string {
	if t.Name == target && x.assignedVariant != "" {
		return x.assignedVariant
	}

	return x.defaults.Of(t.Name)
}

// load returns the state of a stream under the variant on the given side. Repeated calls return the same state.
func (x *transaction) load(side int, key event.StreamKey) (aggregates.Snapshot, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s, ok := x.loaded[side][key]; ok {
		return s, nil
	}
	if x.states == nil {
		return aggregates.Snapshot{}, errNotLoaded
	}

	stream, err := x.states.get(key)
	if err != nil {
		x.err = err
		return aggregates.Snapshot{}, err
	}

	if stream.broken != "" {
		x.loadsErased = x.loadsErased || stream.broken == reasonErased
		return aggregates.Snapshot{}, event.Reject(codeUndecodable, "%s cannot be folded", key)
	}

	x.entries[key] = stream
	x.loaded[side][key] = stream.snapshot(side)
	return stream.snapshot(side), nil
}

// needsErasedStream reports whether the decisions cannot be compared, because they depend on erased data. x may be nil.
func (x *transaction) needsErasedStream() bool {
	if x == nil {
		return false
	}

	x.mu.Lock()
	defer x.mu.Unlock()
	return x.loadsErased
}

// close ends the access to the states. It returns the error from loading a state, if there was one.
func (x *transaction) close() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.states = nil
	return x.err
}

// newTransaction returns the transaction of a recorded command. Its initial entries are the streams that the command
// changed live.
func (r *replay) newTransaction(rec *recordedCommand, t *task) (*transaction, error) {
	tx := &transaction{
		log:          r.cfg.Log,
		comparedType: r.cfg.Type.Name,
		defaults:     t.defaults,
		states:       r.states,
		loaded:       [2]map[event.StreamKey]aggregates.Snapshot{{}, {}},
		entries:      map[event.StreamKey]*entry{t.entry.stream: t.entry},
	}

	// If the command is addressed to another type, its assignment selects a variant of that type.
	assigned, ok := wire.ParseAssignment(t.assignment)
	if ok && t.entry.typ.Name != tx.comparedType {
		tx.assignedVariant = assigned.Variant
		t.assignment = ""
	}

	for i := range rec.events {
		stream, err := r.states.get(rec.events[i].Key())
		if err != nil {
			return nil, err
		}

		tx.entries[stream.stream] = stream
	}

	return tx, nil
}

// entries iterates over the streams that a task involves.
func (t *task) entries(yield func(*entry) bool) {
	if t.tx == nil {
		yield(t.entry)
		return
	}

	for _, e := range t.tx.entries {
		if !yield(e) {
			return
		}
	}
}
