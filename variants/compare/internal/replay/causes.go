package replay

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
)

// causeID identifies the first decision from which a difference follows.
type causeID int64

// maxCauses limits the causes that are kept as examples.
const maxCauses = 1000

// keptCause is a cause with the number of streams whose differences follow from it.
type keptCause struct {
	example Example
	streams int
}

// pair contains the decisions that have the same place in a saga under both variants. One of them may have no command.
type pair struct {
	sides [2]*decided
	// parent has appended the event that has caused the commands. It is nil for the first pair.
	parent *pair
	// cause is 0 if the decisions are the same.
	cause causeID
}

// existing returns a decision that has a command.
func (p *pair) existing() *decided {
	if p.sides[control].command == nil {
		return p.sides[candidate]
	}

	return p.sides[control]
}

// pairs matches the decisions of both variants. A parent precedes its children.
func (s *step) pairs() (all []*pair) {
	type place struct {
		parent  *pair
		reactor string
		stream  event.Address
		typ     string
	}
	type eventID struct{ log, id string }

	unmatched := map[place][]*pair{}
	for side, decisions := range s.decisions {
		appendedBy := map[eventID]*pair{}
		for i := range decisions {
			d := &decisions[i]
			parent := appendedBy[eventID{d.command.Cause.Event.Aggregate, d.command.CausationID}]
			at := place{parent, d.command.Cause.Reactor, d.command.Address(), d.command.Type}

			var matched *pair
			if side == candidate && len(unmatched[at]) > 0 {
				matched, unmatched[at] = unmatched[at][0], unmatched[at][1:]
			} else {
				matched = &pair{sides: [2]*decided{{}, {}}, parent: parent}
				all = append(all, matched)
			}

			if side == control {
				unmatched[at] = append(unmatched[at], matched)
			}

			matched.sides[side] = d
			for _, e := range d.appended {
				appendedBy[eventID{e.Address().Log(), e.ID()}] = matched
			}
		}
	}

	return all
}

// pairOf returns the pair that has a decision of the step.
func (s *step) pairOf(d *decided) *pair {
	all := s.pairs()
	return all[slices.IndexFunc(all, func(p *pair) bool { return slices.Contains(p.sides[:], d) })]
}

// traceCauses gives a cause to each stream that has different events in a step. A saga can have several. It returns the
// first one.
func (w *whole) traceCauses() (first causeID) {
	for _, p := range w.step.pairs() {
		a, b := p.sides[control], p.sides[candidate]
		hasBoth := a.command != nil && b.command != nil
		if hasBoth && a.equal(&b.result) {
			continue
		}

		if p.parent != nil && (!hasBoth || !proto.Equal(a.body, b.body)) {
			p.cause = p.parent.cause
		}

		p.cause = cmp.Or(p.cause, w.worlds.get(p.existing().command.Address()).cause)
		w.eachStream(p.sides[:], func(stream *worldStream) { p.cause = cmp.Or(p.cause, stream.cause) })
		if p.cause == 0 {
			p.cause = w.newCause(p)
		}

		w.eachStream(p.sides[:], func(stream *worldStream) { w.tally.taint(stream, p.cause) })
		first = cmp.Or(first, p.cause)
	}

	return first
}

// newCause counts two decisions that differ although their commands and their streams do not.
func (w *whole) newCause(p *pair) causeID {
	a, b := p.sides[control], p.sides[candidate]
	newExample := func() Example { return w.newExample(p) }
	key := group{
		kind:      kindOf(&a.result, &b.result),
		command:   p.existing().command.Type,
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

// updateCauses leaves a cause on exactly those streams of a step that differ at its end. A stream without one, whose
// events differ only in their order, gets fallback.
func (w *whole) updateCauses(fallback causeID) {
	var converged []*worldStream
	for _, decisions := range w.step.decisions {
		for i := range decisions {
			w.eachStream([]*decided{&decisions[i]}, func(stream *worldStream) {
				switch {
				case stream.cause == 0 && fallback == 0:
				case stream.snapshots[control].Version != stream.snapshots[candidate].Version,
					stream.differs(candidate):
					w.tally.taint(stream, fallback)
				default:
					converged = append(converged, stream)
				}
			})
		}
	}

	for _, stream := range converged {
		if stream.cause != 0 {
			w.tally.tainted--
			w.tally.release(stream.cause, 1)
			stream.cause = 0
		}
	}
}

// eachStream visits the streams to which some decisions have appended events.
func (w *whole) eachStream(decisions []*decided, visit func(*worldStream)) {
	for _, d := range decisions {
		var previous event.Address
		for _, e := range d.appended {
			if e.Address() != previous {
				previous = e.Address()
				visit(w.worlds.get(previous))
			}
		}
	}
}

// taint gives a stream a cause, unless it has one.
func (t *wholeTally) taint(stream *worldStream, cause causeID) {
	if stream.cause != 0 {
		return
	}

	stream.cause = cause
	t.tainted++
	if kept := t.causes[cause]; kept != nil {
		kept.streams++
	}
}

// release subtracts streams from those of a cause, and forgets the cause if none are left.
func (t *wholeTally) release(cause causeID, streams int) {
	kept := t.causes[cause]
	if kept == nil {
		return
	}

	kept.streams -= streams
	if kept.streams == 0 {
		delete(t.causes, cause)
	}
}
