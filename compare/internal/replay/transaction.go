package replay

import (
	"errors"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// transaction is what a task needs if its command is a transaction. Which streams it uses shows only while it is
// decided, and may differ between the versions. So it is a batch of its own, and loads them before any later event is
// folded.
type transaction struct {
	log *aggregates.Type
	// tried is the compared aggregate type. served is the variant of the subject's type that decided live, if that is
	// another type.
	tried, served string

	// mu guards the rest, because a version that is abandoned may go on.
	mu sync.Mutex
	// states is nil once the batch is done. seen then still has what each version has loaded, for measuring its speed.
	states  *states
	seen    [2]map[event.StreamKey]aggregates.Snapshot
	entries map[event.StreamKey]*entry
	err     error
}

var errUnseen = errors.New("the transaction uses other streams than the first time")

// run decides the transaction with a version.
func (x *transaction) run(which int, variant string, c event.Command, body any) (*aggregates.Tx, error) {
	tx := &aggregates.Tx{
		Command: c, Member: x.log.Member, Variants: map[string]string{c.Aggregate: x.served},
		Load: func(t *aggregates.Type, id event.StreamID) (aggregates.Snapshot, error) {
			return x.load(which, t.At(c.Tenant, id).Key())
		},
	}
	tx.Variants[x.tried] = variant
	return tx, tx.Run(body)
}

func (x *transaction) load(which int, key event.StreamKey) (aggregates.Snapshot, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s, ok := x.seen[which][key]; ok {
		return s, nil
	}
	if x.states == nil {
		return aggregates.Snapshot{}, errUnseen
	}

	e, err := x.states.get(key)
	if err != nil {
		x.err = err
		return aggregates.Snapshot{}, err
	}

	if e.broken != "" {
		return aggregates.Snapshot{}, event.Reject(codeUndecodable, "%s cannot be folded", key)
	}

	x.entries[key] = e
	x.seen[which][key] = e.under(which)
	return e.under(which), nil
}

// close ends the access to the states, and returns their error, if there was one.
func (x *transaction) close() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.states = nil
	return x.err
}

// newTransaction returns the transaction of a recorded command. It begins with the streams that it has changed live.
func (r *replay) newTransaction(rec *recorded, t *task) (*transaction, error) {
	x := &transaction{
		log:     r.cfg.Log,
		tried:   r.cfg.Type.Name,
		states:  r.states,
		seen:    [2]map[event.StreamKey]aggregates.Snapshot{{}, {}},
		entries: map[event.StreamKey]*entry{t.entry.stream: t.entry},
	}
	// the experiment is about another type
	if a, ok := event.ParseAssignment(t.variant); ok && t.entry.typ.Name != x.tried {
		x.served, t.variant = a.Variant, ""
	}

	for i := range rec.events {
		e, err := r.states.get(rec.events[i].Key())
		if err != nil {
			return nil, err
		}

		x.entries[e.stream] = e
	}

	return x, nil
}

// entries returns the streams that a task involves.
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
