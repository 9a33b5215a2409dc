package replay

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The codes of rejections that come from the processor, not from the domain.
const (
	codeInternal      = "internal"
	codeEventTooLarge = "event_too_large"
	codeUndecodable   = "stream_undecodable"
)

// The two sides of a comparison. They are the indexes of arrays that have one element for each variant.
const (
	control = iota
	candidate
)

// encodedEvent is an event as it would be written to the log.
type encodedEvent struct {
	stream           event.StreamKey
	typ, contentType string
	data             []byte
}

// result is a variant's decision on a command.
type result struct {
	rejected      bool
	code, message string
	// panicked is the value of the panic. It is empty if there was none.
	panicked string
	// bodies are the events as Go values, and events are the same events after encoding.
	bodies []any
	events []encodedEvent
	// unstable reports that the decision was different when it was repeated.
	unstable bool
	// after contains the states that result from the decision. It is set only with task.needsStates.
	after map[event.StreamKey]aggregates.Snapshot
}

// equal reports whether both results have the same rejection code or the same events. Messages may differ, because they
// are intended for people.
func (r *result) equal(other *result) bool { return r.equalExcept(other, nil) }

// equalExcept is like equal, but the events may differ in the ignored fields.
func (r *result) equalExcept(other *result, ignored ignoredFields) bool {
	if r.rejected || other.rejected {
		return r.rejected == other.rejected && r.code == other.code
	}

	return slices.EqualFunc(r.events, other.events, func(a, b encodedEvent) bool {
		if a.stream != b.stream || a.typ != b.typ || a.contentType != b.contentType {
			return false
		}

		return bytes.Equal(a.data, b.data) || ignored.differOnlyInThese(a.typ, a.data, b.data)
	})
}

// task is a recorded command that both variants must decide.
type task struct {
	// entry is the stream that the command is addressed to.
	entry *entry
	// command, body and state are the arguments of Decide. The arrays contain one element for each variant.
	command [2]wire.Command
	body    any
	state   [2]any
	// tx is set if the command is a transaction.
	tx *transaction
	// needsStates reports that the resulting states are needed, because the variants diverge, or for deadlines.
	needsStates bool
	// live is the live decision, and assignment is the experiment assignment under which it was made.
	live       result
	assignment string
	// defaults were the default variants at that time. It is empty if they are not recorded.
	defaults wire.DefaultVariants
	// offset is the offset of the command in the commands topic.
	offset int64
}

// evaluator runs a variant under test in a separate goroutine. If a decision does not return, the goroutine
// is abandoned, and the variant is excluded from the comparison.
type evaluator struct {
	side       int
	name       string
	variant    aggregates.Variant
	eventBytes int // the maximum size of an event's body

	// work passes a batch to the goroutine, and done signals that the batch has been decided.
	work chan job
	done chan struct{}
	// progress is the index of the decision in progress.
	progress atomic.Int64
	// abandoned reports that the goroutine has been abandoned, and its results are ignored.
	abandoned atomic.Bool
	// excluded reports that the variant has been excluded. The evaluators of all partitions share it.
	excluded *atomic.Bool
}

// job is a batch of tasks, with room for their results.
type job struct {
	tasks   []task
	results []result
}

func newEvaluator(side int, variant aggregates.Variant, cfg *Config, excluded *atomic.Bool) *evaluator {
	e := &evaluator{
		side:       side,
		name:       variant.Name,
		variant:    variant,
		eventBytes: cfg.EventBytes,
		excluded:   excluded,
		work:       make(chan job),
		done:       make(chan struct{}, 1),
	}
	go e.run()
	return e
}

// repeatInterval selects the decisions that are always repeated to check determinism: one in every repeatInterval
// decisions of a batch.
const repeatInterval = 16

// run decides batches until work is closed or the evaluator has been abandoned.
func (e *evaluator) run() {
	for batch := range e.work {
		for i := range batch.tasks {
			e.progress.Store(int64(i))
			res := e.decide(&batch.tasks[i])
			// Repeating a decision shows whether it depends on more than the command and the state. Decisions that
			// differ from the live decision are always repeated. Only some of the others are.
			if i%repeatInterval == 0 || !res.equal(&batch.tasks[i].live) {
				again := e.decide(&batch.tasks[i])
				res.unstable = !res.equal(&again)
			}

			if e.abandoned.Load() {
				return
			}

			batch.results[i] = res
		}

		e.progress.Store(int64(len(batch.tasks)))
		e.done <- struct{}{}
	}
}

// decideBatch decides a batch with the variant. If it returns fewer results than there are tasks, the next decision has
// exceeded the budget. In that case, neither the evaluator nor the memory of the batch may be used again.
func (e *evaluator) decideBatch(tasks []task, budget time.Duration) []result {
	results := make([]result, len(tasks))
	e.progress.Store(0)
	e.work <- job{tasks, results}
	timer := time.NewTimer(budget)
	defer timer.Stop()
	for last := int64(-1); ; {
		select {
		case <-e.done:
			return results
		case <-timer.C:
			current := e.progress.Load()
			// Without progress since the previous tick, one decision has taken at least the whole budget.
			if current == last && current < int64(len(tasks)) {
				e.abandoned.Store(true)
				e.excluded.Store(true)
				return results[:current]
			}

			last = current
			timer.Reset(budget)
		}
	}
}

// close ends the goroutine. An abandoned goroutine ends only if its decision ever returns.
func (e *evaluator) close() { close(e.work) }

// decide decides a command as the processor does after its checks. For example, a panic counts as a rejection.
func (e *evaluator) decide(pending *task) (res result) {
	defer func() {
		if reason := recover(); reason != nil {
			res = result{rejected: true, code: codeInternal, panicked: usercode.RedactPanic(reason)}
		}
	}()
	command := &pending.command[e.side]
	var bodies []any
	var err error
	var tx *aggregates.Tx
	if pending.tx == nil {
		bodies, err = e.variant.Decide(*command, pending.body, pending.state[e.side])
	} else {
		tx, err = pending.tx.run(e.side, e.name, *command, pending.body)
		for _, ev := range tx.Events {
			bodies = append(bodies, ev.Body)
		}
	}

	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		return result{rejected: true, code: rejection.Code, message: rejection.Message}
	}
	if err != nil {
		return result{rejected: true, code: codeInternal, message: usercode.Redact(err.Error())}
	}

	res.bodies = bodies
	res.events = make([]encodedEvent, len(bodies))
	if pending.needsStates {
		res.after = map[event.StreamKey]aggregates.Snapshot{}
	}

	for i, body := range bodies {
		encoded := &res.events[i]
		typ := pending.entry.typ
		encoded.stream = pending.entry.stream
		if tx != nil {
			typ = tx.Events[i].Stream.Type
			encoded.stream = typ.At(command.Tenant, tx.Events[i].Stream.ID).Key()
		}

		encoded.typ, encoded.contentType, encoded.data, err = typ.Codec.EncodeEvent(nil, body)
		if err != nil {
			return result{rejected: true, code: codeInternal, message: usercode.Redact(err.Error())}
		}

		if len(encoded.data) > e.eventBytes {
			return result{
				rejected: true,
				code:     codeEventTooLarge,
				message: fmt.Sprintf("%s has %d bytes; at most %d are allowed",
					encoded.typ, len(encoded.data), e.eventBytes),
			}
		}

		if pending.needsStates && tx != nil {
			res.after[encoded.stream] = tx.Events[i].Stream.Snapshot
		}
	}

	if pending.needsStates && tx == nil && len(bodies) > 0 {
		res.after[pending.entry.stream] = aggregates.Snapshot{
			State:        pending.entry.typ.Evolve(pending.state[e.side], bodies...),
			Version:      command.Version + event.Version(len(bodies)),
			RecordedTime: command.RecordedTime,
		}
	}

	return res
}
