package replay

import (
	"cmp"
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// step contains the decisions that follow from one command from outside, or from one deadline, under each variant.
type step struct {
	// past is nil for a deadline.
	past      *pastDecision
	decisions [2][]decided
	// mayDiffer is true if a decision has depended on the variant, or on a stream that differs. stored contains the
	// streams that the control has changed.
	mayDiffer bool
	stored    []event.Address
}

// worldStorage is the inmemory.Storage of the control or the candidate.
type worldStorage struct {
	*whole
	side int
}

func (s worldStorage) Load(address event.Address) aggregates.Snapshot {
	stream := s.worlds.get(address)
	mayConflict := len(stream.typ.Unique) > 0 && s.tally.tainted > 0
	s.step.mayDiffer = s.step.mayDiffer || stream.cause != 0 || mayConflict
	return stream.snapshots[s.side]
}

func (s worldStorage) Store(address event.Address, snapshot aggregates.Snapshot) {
	s.worlds.get(address).snapshots[s.side] = snapshot
	if s.side == control && s.step.past != nil {
		s.step.stored = append(s.step.stored, address)
	}
}

// mayShareStep reports whether the candidate would repeat what the control has just done. A failed saga can block
// a reactor under only one variant.
func (w *whole) mayShareStep() bool {
	hasDeadJobs := w.tally.deadJobs != [2]int64{} || w.sides[control].HasDeadJobs()
	return len(w.step.decisions[control]) > 0 && !w.step.mayDiffer && !hasDeadJobs
}

// shareStep gives the candidate the results of the control.
func (w *whole) shareStep() {
	w.step.decisions[candidate] = append(w.step.decisions[candidate], w.step.decisions[control]...)
	w.sides[candidate].SetNow(w.step.past.at.decided)
	for _, address := range w.step.stored {
		w.sides[candidate].Adopt(address, w.worlds.get(address).snapshots[control])
	}
}

// decided is a decision of a runtime. Its command is valid until the next step.
type decided struct {
	command *wire.Command
	body    proto.Message
	result
}

func (s *step) begin(past *pastDecision) {
	s.past = past
	s.mayDiffer = false
	s.stored = s.stored[:0]
	for side := range s.decisions {
		s.decisions[side] = s.decisions[side][:0]
	}
}

func (s *step) add(side int, command *wire.Command, body proto.Message, outcome inmemory.Result) {
	d := decided{command: command, body: body}
	if rejection, isRejection := errors.AsType[*event.Rejection](outcome.Err); isRejection {
		d.result = result{rejected: true, code: rejection.Code, message: rejection.Message}
	} else if outcome.Err != nil {
		d.result = result{rejected: true, code: codeInternal, panicked: usercode.Redact(outcome.Err.Error())}
	}

	for _, e := range outcome.Events {
		d.bodies = append(d.bodies, e.Body)
		encoded := encodedEvent{stream: e.Key(), typ: e.Type, contentType: e.ContentType, data: e.Data}
		d.events = append(d.events, encoded)
	}

	s.decisions[side] = append(s.decisions[side], d)
}

// at returns a decision, or one without a command and events if the variant has fewer.
func (s *step) at(side, i int) *decided {
	if i < len(s.decisions[side]) {
		return &s.decisions[side][i]
	}

	return &decided{}
}

// firstDifference returns the index of the first decisions that differ, or -1.
func (s *step) firstDifference() int {
	for i := range max(len(s.decisions[control]), len(s.decisions[candidate])) {
		a, b := s.at(control, i), s.at(candidate, i)
		if a.command == nil || b.command == nil || a.command.Address() != b.command.Address() ||
			!a.equal(&b.result) {
			return i
		}
	}

	return -1
}

// causeID identifies the first decision from which a difference follows.
type causeID int64

// maxCauses limits the causes that are kept as examples.
const maxCauses = 1000

// keptCause is a cause with the number of streams whose differences follow from it.
type keptCause struct {
	example Example
	streams int
}

// endStep adds the decisions of a step to the tally, and traces their differences.
func (w *whole) endStep() error {
	for side, runtime := range w.sides {
		w.tally.deadJobs[side] += int64(runtime.TakeDeadJobs())
		for i := range w.step.decisions[side] {
			d := &w.step.decisions[side][i]
			w.tally.add(side, d, w.worlds.types[d.command.Aggregate], i == 0 && w.step.past != nil)
			if d.panicked != "" && w.tally.variants[side].panicExample == nil {
				w.tally.variants[side].panicExample = new(w.newExample(i))
			}

			for _, e := range d.events {
				w.worlds.grow(len(e.data))
			}
		}
	}

	var cause causeID
	if first := w.step.firstDifference(); first >= 0 {
		cause = w.causeOf(first)
		w.noteOutward()
		if w.step.past != nil {
			w.tally.differ++
		}
	}

	if cause != 0 || w.tally.tainted > 0 {
		w.eachStream(w.step.decisions[control], func(stream *worldStream) { w.trace(stream, cause) })
		w.eachStream(w.step.decisions[candidate], func(stream *worldStream) { w.trace(stream, cause) })
	}

	w.tally.release(cause, 0)
	w.step.begin(nil)
	return w.worlds.err
}

// eachStream visits the streams to which some decisions have appended events.
func (w *whole) eachStream(decisions []decided, visit func(*worldStream)) {
	for i := range decisions {
		log := decisions[i].command.Address().Log()
		var previous event.StreamKey
		for _, e := range decisions[i].events {
			if e.stream != previous {
				previous = e.stream
				visit(w.worlds.get(e.stream.In(log)))
			}
		}
	}
}

// causeOf returns the cause of the differing decisions at an index of the step. They are a new one, unless they
// concern a stream that has differed before.
func (w *whole) causeOf(i int) (cause causeID) {
	inherit := func(stream *worldStream) { cause = cmp.Or(cause, stream.cause) }
	for side := range w.sides {
		if d := w.step.at(side, i); d.command != nil {
			inherit(w.worlds.get(d.command.Address()))
			w.eachStream([]decided{*d}, inherit)
		}
	}

	if cause != 0 {
		return cause
	}

	a, b := w.step.at(control, i), w.step.at(candidate, i)
	newExample := func() Example { return w.newExample(i) }
	key := group{
		kind:      kindOf(&a.result, &b.result),
		command:   cmp.Or(a.command, b.command).Type,
		control:   summarizeResult(&a.result),
		candidate: summarizeResult(&b.result),
	}
	w.tally.differences.add(key, w.cfg.Examples, newExample)
	w.tally.lastCause++
	if len(w.tally.causes) < maxCauses {
		w.tally.causes[w.tally.lastCause] = &keptCause{example: newExample()}
	}

	return w.tally.lastCause
}

// trace updates the cause of a stream after a step. cause is 0 if the step's decisions were the same.
func (w *whole) trace(stream *worldStream, cause causeID) {
	if stream.cause == 0 && cause == 0 {
		return
	}

	differs := stream.snapshots[control].Version != stream.snapshots[candidate].Version || stream.differs(candidate)
	switch {
	case differs && stream.cause == 0:
		stream.cause = cause
		w.tally.tainted++
		if kept := w.tally.causes[cause]; kept != nil {
			kept.streams++
		}
	case !differs && stream.cause != 0:
		w.tally.tainted--
		if stream.cause != cause { // The step's own cause is released when all its streams have been traced.
			w.tally.release(stream.cause, 1)
		} else if kept := w.tally.causes[cause]; kept != nil {
			kept.streams--
		}

		stream.cause = 0
	}
}

// release subtracts streams from those of a cause, and forgets the cause if none are left.
func (t *wholeTally) release(cause causeID, streams int) {
	if kept := t.causes[cause]; kept != nil {
		if kept.streams -= streams; kept.streams == 0 {
			delete(t.causes, cause)
		}
	}
}

// noteOutward counts the step for each subscriber and outbound topic that would have got other events.
func (w *whole) noteOutward() {
	for i := range w.cfg.App.Consumers {
		consumer := &w.cfg.App.Consumers[i]
		if consumer.Kind == consumerinfo.Reactor {
			continue
		}

		var wanted [2]result
		for side, decisions := range w.step.decisions {
			for j := range decisions {
				wanted[side].events = appendWanted(wanted[side].events, consumer, decisions[j].command.Address().Log(),
					&decisions[j].result)
			}
		}

		if !wanted[control].equal(&wanted[candidate]) {
			w.tally.outward[consumer.String()]++
		}
	}
}

// newExample describes the decisions at an index of the step.
func (w *whole) newExample(i int) Example {
	a, b := w.step.at(control, i), w.step.at(candidate, i)
	first := a
	if a.command == nil {
		first = b
	}

	render := func(body any) json.RawMessage { return w.render(w.worlds.types[first.command.Aggregate], body) }
	example := Example{
		Aggregate:     first.command.Aggregate,
		Stream:        first.command.Address().Key(),
		Version:       first.command.Version,
		CommandID:     first.command.ID,
		CommandType:   first.command.Type,
		Offset:        notInLog,
		Time:          first.command.RecordedTime.Format(time.RFC3339Nano),
		EffectiveTime: first.command.Time.Format(time.RFC3339Nano),
		Command:       render(first.body),
		Control:       describeResult(&a.result, render),
		Candidate:     describeResult(&b.result, render),
	}
	if past := w.step.past; past != nil && i == 0 {
		example.Partition, example.Offset = past.partition, past.offset
	}

	return example
}

// render returns a message of an aggregate type as JSON, or nil if any log has personal data, which a saga may copy.
func (w *whole) render(typ *aggregates.Type, body any) json.RawMessage {
	if w.hidesBodies {
		return nil
	}

	return asJSON(typ.Codec, body)
}
