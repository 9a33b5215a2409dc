package replay

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// The codes of rejections that come from the processor, not from the domain.
const (
	codeInternal      = "internal"
	codeEventTooLarge = "event_too_large"
	codeUndecodable   = "stream_undecodable"
)

// The indexes of the two versions.
const (
	control = iota
	candidate
)

// written is an event as it would be written to the log.
type written struct {
	stream       event.StreamKey
	typ, content string
	data         []byte
}

// verdict is a version's decision on a command.
type verdict struct {
	rejected      bool
	code, message string
	// panicked is the value of the panic; empty if there was none.
	panicked string
	bodies   []any
	events   []written
	// unstable reports that the decision was different when it was repeated. after has the resulting states, with
	// Diverge.
	unstable bool
	after    map[event.StreamKey]aggregates.Snapshot
}

// same reports whether both verdicts have the same code or the same events. Messages may differ, because they are for
// people.
func (v *verdict) same(w *verdict) bool {
	if v.rejected || w.rejected {
		return v.rejected == w.rejected && v.code == w.code
	}

	return slices.EqualFunc(v.events, w.events, func(a, b written) bool {
		return a.stream == b.stream && a.typ == b.typ && a.content == b.content && bytes.Equal(a.data, b.data)
	})
}

// task is a command for both versions to decide, as Decide gets it, with a state for each version and the live
// decision.
type task struct {
	entry   *entry
	command [2]event.Command
	body    any
	state   [2]any
	// tx is set if the command is a transaction.
	tx *transaction
	// moves reports that the resulting states are needed, because the versions diverge.
	moves bool
	// past is the live decision; variant is the assignment by which it was made.
	past    verdict
	variant string
	offset  int64
}

// subject is a version under test. It decides in a goroutine of its own. If a decision does not return, the goroutine
// is abandoned, and the version is excluded from the comparison.
type subject struct {
	which      int
	name       string
	variant    aggregates.Variant
	eventBytes int

	work chan assignment
	done chan struct{}
	// at is the index of the decision in progress.
	at atomic.Int64
	// left reports that the goroutine has been abandoned, and its results are ignored.
	left atomic.Bool
	// out reports that the version has been excluded. The subjects of all partitions share it.
	out *atomic.Bool
}

// assignment is a batch of tasks, with room for their verdicts.
type assignment struct {
	tasks    []task
	verdicts []verdict
}

func newSubject(which int, variant aggregates.Variant, cfg *Config, out *atomic.Bool) *subject {
	s := &subject{
		which: which, name: variant.Name, variant: variant, eventBytes: cfg.EventBytes, out: out,
		work: make(chan assignment), done: make(chan struct{}, 1),
	}
	go s.run()
	return s
}

// run decides batches until work is closed or the subject has been abandoned.
func (s *subject) run() {
	for a := range s.work {
		for i := range a.tasks {
			s.at.Store(int64(i))
			v := s.decide(&a.tasks[i])
			// Repeating a decision shows whether it depends on more than the command and the state. Decisions that
			// differ from the live one are always repeated, and one in sixteen of the others.
			if i%16 == 0 || !v.same(&a.tasks[i].past) {
				again := s.decide(&a.tasks[i])
				v.unstable = !v.same(&again)
			}

			if s.left.Load() {
				return
			}

			a.verdicts[i] = v
		}

		s.at.Store(int64(len(a.tasks)))
		s.done <- struct{}{}
	}
}

// judge lets the version decide a batch. If it returns fewer verdicts than there are tasks, the next decision has
// exceeded the budget. In that case, neither the subject nor the memory of the batch may be used again.
func (s *subject) judge(tasks []task, budget time.Duration) []verdict {
	verdicts := make([]verdict, len(tasks))
	s.at.Store(0)
	s.work <- assignment{tasks, verdicts}
	timer := time.NewTimer(budget)
	defer timer.Stop()
	for last := int64(-1); ; {
		select {
		case <-s.done:
			return verdicts
		case <-timer.C:
			at := s.at.Load()
			if at == last && at < int64(len(tasks)) {
				s.left.Store(true)
				s.out.Store(true)
				return verdicts[:at]
			}

			last = at
			timer.Reset(budget)
		}
	}
}

// close ends the goroutine. One that was abandoned ends if its decision ever returns.
func (s *subject) close() { close(s.work) }

// decide does what the processor does after all its checks: a panic, for example, counts as a rejection.
func (s *subject) decide(t *task) (v verdict) {
	defer func() {
		if reason := recover(); reason != nil {
			v = verdict{rejected: true, code: codeInternal, panicked: fmt.Sprint(reason)}
		}
	}()
	c := &t.command[s.which]
	var bodies []any
	var err error
	var tx *aggregates.Tx
	if t.tx == nil {
		bodies, err = s.variant.Decide(*c, t.body, t.state[s.which])
	} else {
		tx, err = t.tx.run(s.which, s.name, *c, t.body)
		for _, e := range tx.Events {
			bodies = append(bodies, e.Body)
		}
	}

	if r, ok := errors.AsType[*event.Rejection](err); ok {
		return verdict{rejected: true, code: r.Code, message: r.Message}
	}
	if err != nil {
		return verdict{rejected: true, code: codeInternal, message: err.Error()}
	}

	v.bodies = bodies
	v.events = make([]written, len(bodies))
	if t.moves {
		v.after = map[event.StreamKey]aggregates.Snapshot{}
	}

	for i, b := range bodies {
		w, typ := &v.events[i], t.entry.typ
		w.stream = t.entry.stream
		if tx != nil {
			typ = tx.Events[i].Stream.Type
			w.stream = typ.At(c.Tenant, tx.Events[i].Stream.ID).Key()
		}

		if w.typ, w.content, w.data, err = typ.Codec.EncodeEvent(nil, b); err != nil {
			return verdict{rejected: true, code: codeInternal, message: err.Error()}
		}

		if len(w.data) > s.eventBytes {
			return verdict{
				rejected: true,
				code:     codeEventTooLarge,
				message:  fmt.Sprintf("%s has %d bytes; at most %d are allowed", w.typ, len(w.data), s.eventBytes),
			}
		}

		if t.moves && tx != nil {
			v.after[w.stream] = tx.Events[i].Stream.Snapshot
		}
	}

	if t.moves && tx == nil && len(bodies) > 0 {
		v.after[t.entry.stream] = aggregates.Snapshot{
			State:        t.entry.typ.Evolve(t.state[s.which], bodies...),
			Version:      c.Version + event.Version(len(bodies)),
			RecordedTime: c.RecordedTime,
		}
	}

	return v
}
