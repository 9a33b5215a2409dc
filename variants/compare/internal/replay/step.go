package replay

import (
	"encoding/json"
	"errors"
	"slices"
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
	command  *wire.Command
	body     proto.Message
	appended []*event.Recorded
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
	d := decided{command: command, body: body, appended: outcome.Events}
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

// differs reports whether the variants have made other decisions.
func (s *step) differs() bool {
	return !slices.EqualFunc(s.decisions[control], s.decisions[candidate], func(a, b decided) bool {
		return a.command.Address() == b.command.Address() && a.equal(&b.result)
	})
}

// endStep adds the decisions of a step to the tally, and traces their differences.
func (w *whole) endStep() error {
	for side, runtime := range w.sides {
		w.tally.deadJobs[side] += int64(runtime.TakeDeadJobs())
		for i := range w.step.decisions[side] {
			d := &w.step.decisions[side][i]
			isFromOutside := i == 0 && w.step.past != nil
			w.tally.variants[side].add(&d.result, func() Example { return w.newExample(w.step.pairOf(d)) })
			w.tally.addToMetrics(side, d, w.worlds.types[d.command.Aggregate], isFromOutside)
			for _, e := range d.events {
				w.worlds.grow(len(e.data))
			}
		}
	}

	var cause causeID
	known := w.tally.lastCause
	if w.step.differs() {
		cause = w.traceCauses()
		w.noteOutward()
		if w.step.past != nil {
			w.tally.differ++
		}
	}

	if w.tally.tainted > 0 || cause != 0 {
		w.updateCauses(cause)
	}

	for added := known + 1; added <= w.tally.lastCause; added++ {
		w.tally.release(added, 0) // A difference need not change a state.
	}

	w.step.begin(nil)
	return w.worlds.err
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

// newExample describes a pair of decisions of the step.
func (w *whole) newExample(p *pair) Example {
	a, b := p.sides[control], p.sides[candidate]
	first := p.existing()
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
	if past := w.step.past; past != nil && p.parent == nil {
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
