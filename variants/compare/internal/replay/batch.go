package replay

import (
	"encoding/json"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// flush decides the batch with both variants, and adds the results to the tally.
func (r *replay) flush() error {
	if len(r.batch) == 0 {
		return nil
	}

	tasks := r.batch
	controlResults, controlStuck := r.decide(control, tasks)
	candidateResults, candidateStuck := r.decide(candidate, tasks[:len(controlResults)])
	if tx := tasks[0].tx; tx != nil {
		if err := tx.close(); err != nil {
			return err
		}
	}

	if tasks[0].tx.needsErasedStream() { // addCommand counts it as skipped
		tasks[0].entry.inBatch = false
		r.batch = nil
		return nil
	}

	for i := range tasks {
		current := &tasks[i]
		current.entry.inBatch = false
		controlResult := &stuckResult
		candidateResult := &stuckResult
		if i < len(controlResults) {
			controlResult = &controlResults[i]
			r.checkDeterminism(current, controlResult)
		}

		if i < len(candidateResults) {
			candidateResult = &candidateResults[i]
		}

		switch {
		case i < len(candidateResults):
			r.compare(current, controlResult, candidateResult)
		// The first task without a result is the task on which a variant got stuck. Later tasks were not decided.
		case i == len(controlResults) && controlStuck:
			r.countStuck(current, control, controlResult, candidateResult)
		case i == len(candidateResults) && candidateStuck:
			r.countStuck(current, candidate, controlResult, candidateResult)
		default:
			r.tally.uncompared++
		}
	}

	r.samples.offer(tasks[:len(candidateResults)])
	if len(candidateResults) < len(tasks) {
		r.batch = nil // an abandoned goroutine may still read the old batch
	} else {
		clear(tasks)
		r.batch = tasks[:0]
	}

	return nil
}

// decide decides the tasks with one variant. timedOut reports that the decision after the last result did not finish. A
// variant that has been excluded decides nothing, because its goroutine may no longer exist.
func (r *replay) decide(side int, tasks []task) (results []result, timedOut bool) {
	if r.evaluators[side].excluded.Load() {
		return nil, false
	}

	results = r.evaluators[side].decideBatch(tasks, r.cfg.Budget)
	return results, len(results) < len(tasks)
}

// countStuck counts a decision that the variant on the given side did not finish.
func (r *replay) countStuck(t *task, side int, controlResult, candidateResult *result) {
	example := r.newExample(t, controlResult, candidateResult)
	r.tally.variants[side].stuck++
	r.tally.variants[side].stuckExample = &example
	r.tally.commands++
	r.tally.differ++

	key := groupOf(KindStuck, t, controlResult, candidateResult)
	r.tally.differences.add(key, r.cfg.Examples, func() Example { return example })
}

// groupOf returns the key of the group of differences that the two results belong to.
func groupOf(kind string, t *task, controlResult, candidateResult *result) group {
	return group{
		kind:      kind,
		command:   t.command[control].Type,
		control:   summarizeResult(controlResult),
		candidate: summarizeResult(candidateResult),
	}
}

// checkDeterminism compares the control's decision with the live decision, if the same variant made both. With Diverge,
// a stream is checked only until the control's state first differs from the live state.
//
// The decisions may differ in ignored fields, because events that were recorded before a field was added lack it. The
// evaluator has repeated such a decision and compared all fields, so a handler that is not pure is still found.
func (r *replay) checkDeterminism(decided *task, replayed *result) {
	served := decided.servedVariant(r.cfg)
	if served == "" {
		r.tally.unattributed++
	}

	stateDiffers := false
	for stream := range decided.entries {
		stateDiffers = stateDiffers || stream.differsFromLive
		// A step may have been decided by the variant of its own stream, which a rejection does not record.
		if stream.assigned && stream != decided.entry {
			served = ""
		}

		// The program may no longer have the variant that has decided a step of another type.
		if stream.typ.Name != r.cfg.Type.Name {
			if _, exists := stream.typ.Variant(decided.tx.servedVariant(stream.typ, decided.entry.typ.Name)); !exists {
				served = ""
			}
		}
	}

	// Once one state differs from the live state, all states that result from it differ as well.
	defer func() {
		for stream := range decided.entries {
			stream.differsFromLive = stateDiffers
		}
	}()

	if stateDiffers || (served != r.cfg.Control && !r.cfg.Diverge) {
		return
	}

	live := decided.live
	same := replayed.equal(&live)
	if !same {
		// The live events may have old types. Compare again after converting them to the current types.
		live = r.upcast(decided)
		same = replayed.equal(&live)
	}

	bothRejected := replayed.rejected && live.rejected // rejections change no state, whatever their codes
	stateDiffers = r.cfg.Diverge && !same && !bothRejected
	if served != r.cfg.Control {
		return
	}

	r.tally.checked++
	if same {
		return
	}

	if replayed.equalExcept(&live, r.ignored) {
		r.tally.ignoredMismatches++
		return
	}

	r.tally.mismatches++
	if len(r.tally.mismatchExamples) < r.cfg.Examples {
		r.tally.mismatchExamples = append(r.tally.mismatchExamples, r.newExample(decided, &live, replayed))
	}
}

// upcast returns the live decision with its events converted to their current types.
func (r *replay) upcast(decided *task) (live result) {
	live = decided.live
	live.events, live.bodies = nil, nil
	defer func() { _ = recover() }() // after a panic, live contains the events that were converted so far
	for _, encoded := range decided.live.events {
		address := encoded.stream.In(r.cfg.Log.Name)
		env := event.Envelope{
			Aggregate:   address.Aggregate,
			Stream:      address.Stream,
			Type:        encoded.typ,
			ContentType: encoded.contentType,
			Data:        encoded.data,
			Time:        decided.command[control].Time,
		}
		body, err := r.cfg.Log.DecodeEvent(&env)
		if err != nil {
			return decided.live
		}

		codec := r.cfg.Log.Member(address.Aggregate).Codec
		encoded.typ, encoded.contentType, encoded.data, err = codec.EncodeEvent(nil, body)
		if err != nil {
			return decided.live
		}

		live.events = append(live.events, encoded)
		live.bodies = append(live.bodies, body)
	}

	return live
}

// compare adds the results of both variants for a task to the tally.
func (r *replay) compare(t *task, controlResult, candidateResult *result) {
	newExample := func() Example { return r.newExample(t, controlResult, candidateResult) }

	r.tally.commands++
	same := controlResult.equal(candidateResult)
	switch {
	case same:
		r.tally.agree++
	case controlResult.equalExcept(candidateResult, r.ignored):
		r.tally.agree++
		r.tally.ignoredDifferences++
	default:
		r.tally.differ++
		key := groupOf(kindOf(controlResult, candidateResult), t, controlResult, candidateResult)
		r.tally.differences.add(key, r.cfg.Examples, newExample)
	}

	if !same {
		r.noteConsequences(t, controlResult, candidateResult)
	}

	r.tally.variants[control].add(controlResult, newExample)
	r.tally.variants[candidate].add(candidateResult, newExample)
	r.addToMetrics(t, controlResult, candidateResult)
	if r.cfg.Diverge {
		r.advanceStates(t, same, controlResult, candidateResult)
	}
}

// addToMetrics adds both decisions to the metrics.
func (r *replay) addToMetrics(decided *task, controlResult, candidateResult *result) {
	stream := decided.entry
	if stream.sums == nil {
		stream.sums = make([]sums, len(r.cfg.Metrics))
		r.tally.streams++
	}

	for i, metric := range r.cfg.Metrics {
		updated := stream.sums[i]
		for side, res := range []*result{controlResult, candidateResult} {
			value, units := metric.Of(&Decision{
				Command:  &decided.command[side],
				Body:     decided.body,
				Rejected: res.rejected,
				Code:     res.code,
				Events:   res.bodies,
			})
			// Each side has two elements: the value, followed by the units.
			updated[2*side] += value
			updated[2*side+1] += units
		}

		if !metric.Rate { // each stream is one unit, for both variants
			const controlUnits, candidateUnits = 1, 3 // indexes in sums
			updated[controlUnits] = 1
			updated[candidateUnits] = 1
		}

		if updated != stream.sums[i] {
			updateSums(&r.tally.metrics[i], &stream.sums[i], &updated)
			stream.sums[i] = updated
		}
	}
}

// advanceStates sets the states of each variant to the states after its decision. The variants share the state of a
// stream until a decision that differs between them changes that stream. That includes a difference in an
// ignored field, because later decisions may depend on the field.
func (r *replay) advanceStates(t *task, decisionsEqual bool, controlResult, candidateResult *result) {
	for stream := range t.entries {
		_, changedByControl := controlResult.after[stream.stream]
		_, changedByCandidate := candidateResult.after[stream.stream]
		if !decisionsEqual && !stream.split && (changedByControl || changedByCandidate) {
			stream.split = true
			stream.snapshots[candidate] = stream.snapshots[control]
		}

		for side, res := range []*result{controlResult, candidateResult} {
			after, changed := res.after[stream.stream]
			sharesControlState := side == candidate && !stream.split
			if !changed || sharesControlState {
				continue
			}

			stream.snapshots[side] = after
			for _, encoded := range res.events {
				if encoded.stream == stream.stream {
					r.states.grow(stream, len(encoded.data))
				}
			}
		}
	}
}

// newExample describes a command and the decisions of both variants for the report.
//
// The example has no bodies if the log has personal data. Commands stay clear text after an erasure, and so would the
// events that the variants derive from them.
func (r *replay) newExample(t *task, controlResult, candidateResult *result) Example {
	render := func(body any) json.RawMessage {
		if r.cfg.Log.Personal {
			return nil
		}

		return asJSON(r.cfg.Type.Codec, body)
	}

	command := &t.command[control]
	return Example{
		Aggregate:     command.Aggregate,
		CommandType:   command.Type,
		Stream:        t.entry.stream,
		Version:       command.Version,
		CommandID:     command.ID,
		Partition:     r.partition,
		Offset:        t.offset,
		Time:          command.RecordedTime.Format(time.RFC3339Nano),
		EffectiveTime: command.Time.Format(time.RFC3339Nano),
		Command:       render(t.body),
		Control:       describeResult(controlResult, render),
		Candidate:     describeResult(candidateResult, render),
	}
}
