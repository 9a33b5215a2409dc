package replay

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// flush lets both versions decide the batch, and adds the results to the tally.
func (r *replay) flush() error {
	if len(r.batch) == 0 {
		return nil
	}

	tasks := r.batch
	a, controlStuck := r.decide(control, tasks)
	b, candidateStuck := r.decide(candidate, tasks[:len(a)])
	if tx := tasks[0].tx; tx != nil {
		if err := tx.close(); err != nil {
			return err
		}
	}

	for i := range tasks {
		t := &tasks[i]
		t.entry.busy = false
		va, vb := &stuck, &stuck
		if i < len(a) {
			va = &a[i]
			r.check(t, va)
		}

		if i < len(b) {
			vb = &b[i]
		}

		switch {
		case i < len(b):
			r.compare(t, va, vb)
		case i == len(a) && controlStuck:
			r.leftBehind(t, control, va, vb)
		case i == len(b) && candidateStuck:
			r.leftBehind(t, candidate, va, vb)
		default:
			r.tally.uncompared++
		}
	}

	r.samples.offer(tasks[:len(b)])
	if len(b) < len(tasks) {
		r.batch = nil // an abandoned goroutine may still read it
	} else {
		clear(tasks)
		r.batch = tasks[:0]
	}

	return nil
}

// decide lets a version decide the tasks. stuck reports that the decision after the last verdict did not finish. A
// version that has been excluded decides nothing, because its goroutine may be gone.
func (r *replay) decide(which int, tasks []task) (verdicts []verdict, stuck bool) {
	if r.subjects[which].out.Load() {
		return nil, false
	}

	verdicts = r.subjects[which].judge(tasks, r.cfg.Budget)
	return verdicts, len(verdicts) < len(tasks)
}

// leftBehind counts a decision that did not finish.
func (r *replay) leftBehind(t *task, which int, a, b *verdict) {
	r.tally.versions[which].stuck++
	example := r.example(t, a, b)
	r.tally.versions[which].stuckAt = &example
	r.tally.commands++
	r.tally.differ++
	r.tally.differences.add(group{KindStuck, t.command[control].Type, inShort(a), inShort(b)}, r.cfg.Examples,
		func() Example {
			return example
		})
}

// check compares the control's decision with the live one if the same variant made it. With Diverge, a stream is
// checked only until the control's state first differs from the live one.
func (r *replay) check(t *task, v *verdict) {
	served := r.cfg.Served
	if a, ok := event.ParseAssignment(t.variant); ok {
		served = a.Variant
	}

	apart := false
	for e := range t.entries {
		apart = apart || e.apart
	}
	defer func() { // what follows from a state that differs from the live one differs, too
		for e := range t.entries {
			e.apart = apart
		}
	}()
	if apart || served != r.cfg.Control && !r.cfg.Diverge {
		return
	}

	past := t.past
	same := v.same(&past)
	if !same {
		past = r.upcast(t)
		same = v.same(&past)
	}

	apart = r.cfg.Diverge && !same && !(v.rejected && past.rejected)
	if served != r.cfg.Control {
		return
	}

	r.tally.checked++
	if same {
		return
	}

	r.tally.strayed++
	if len(r.tally.strays) < r.cfg.Examples {
		r.tally.strays = append(r.tally.strays, r.example(t, &past, v))
	}
}

// upcast returns the live decision with its events converted to their current types.
func (r *replay) upcast(t *task) (v verdict) {
	v = t.past
	v.events, v.bodies = nil, nil
	defer func() { _ = recover() }() // after a panic, v has the events that were converted so far
	for _, w := range t.past.events {
		at := w.stream.In(r.cfg.Log.Name)
		env := event.Envelope{
			Aggregate:   at.Aggregate,
			Stream:      at.Stream,
			Type:        w.typ,
			ContentType: w.content,
			Data:        w.data,
			Time:        t.command[control].Time,
		}
		body, err := r.cfg.Log.DecodeEvent(&env)
		if err != nil {
			return t.past
		}

		if w.typ, w.content, w.data, err = r.cfg.Log.Member(at.Aggregate).Codec.EncodeEvent(nil, body); err != nil {
			return t.past
		}

		v.events = append(v.events, w)
		v.bodies = append(v.bodies, body)
	}

	return v
}

// compare adds the verdicts of both versions on a task to the tally.
func (r *replay) compare(t *task, a, b *verdict) {
	r.tally.commands++
	same := a.same(b)
	if same {
		r.tally.agree++
	} else {
		r.tally.differ++
		r.tally.differences.add(group{kindOf(a, b), t.command[control].Type, inShort(a), inShort(b)}, r.cfg.Examples,
			func() Example { return r.example(t, a, b) })
	}

	for i, v := range []*verdict{a, b} {
		n := &r.tally.versions[i]
		if v.rejected {
			n.rejected++
		} else {
			n.accepted++
		}

		r.noted(&n.panics, &n.panic, v.panicked != "", t, a, b)
		r.noted(&n.unstable, &n.unstableAt, v.unstable, t, a, b)
	}

	r.measure(t, a, b)
	if r.cfg.Diverge {
		r.move(t, same, a, b)
	}
}

// noted counts a condition that is true, and keeps the first example of it.
func (r *replay) noted(n *int64, first **Example, is bool, t *task, a, b *verdict) {
	if !is {
		return
	}

	*n++
	if *first == nil {
		example := r.example(t, a, b)
		*first = &example
	}
}

// measure adds both decisions to the metrics.
func (r *replay) measure(t *task, a, b *verdict) {
	e := t.entry
	if e.sums == nil {
		e.sums = make([]sums, len(r.cfg.Metrics))
		r.tally.streams++
	}

	for i, m := range r.cfg.Metrics {
		to := e.sums[i]
		for which, v := range []*verdict{a, b} {
			value, units := m.Of(&Decision{
				Command:  &t.command[which],
				Body:     t.body,
				Rejected: v.rejected,
				Code:     v.code,
				Events:   v.bodies,
			})
			to[2*which] += value
			to[2*which+1] += units
		}

		if !m.Rate { // the total per stream
			to[1], to[3] = 1, 1
		}

		if to != e.sums[i] {
			move(&r.tally.metrics[i], &e.sums[i], &to)
			e.sums[i] = to
		}
	}
}

// move sets the states of each version to those after its decision.
func (r *replay) move(t *task, same bool, a, b *verdict) {
	for e := range t.entries {
		_, byA := a.after[e.stream]
		_, byB := b.after[e.stream]
		if !same && !e.split && (byA || byB) {
			e.split, e.snaps[1] = true, e.snaps[0]
		}

		for i, v := range []*verdict{a, b} {
			after, changed := v.after[e.stream]
			if !changed || i == 1 && !e.split {
				continue
			}

			e.snaps[i] = after
			for _, w := range v.events {
				if w.stream == e.stream {
					r.states.grow(e, len(w.data))
				}
			}
		}
	}
}

func (r *replay) example(t *task, a, b *verdict) Example {
	c := &t.command[control]
	return Example{
		Stream:    t.entry.stream,
		Version:   c.Version,
		CommandID: c.ID,
		Partition: r.partition,
		Offset:    t.offset,
		Time:      c.RecordedTime.Format(time.RFC3339Nano),
		Command:   asJSON(r.cfg.Type.Codec, t.body),
		Control:   said(r.cfg.Type.Codec, a),
		Candidate: said(r.cfg.Type.Codec, b),
	}
}
