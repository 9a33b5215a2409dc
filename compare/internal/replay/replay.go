package replay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// batchSize is the number of decisions that a version makes at a time.
const batchSize = 512

// replay compares the versions on one partition. It is not safe for concurrent use.
type replay struct {
	cfg       *Config
	partition int32
	join      *join
	states    *states
	subjects  [2]*subject
	chosen    map[event.StreamKey]bool // nil: all streams
	tally     *tally
	samples   *reservoir

	names record.Names
	batch []task
	// begun reports whether a command has been read.
	begun bool
}

// run replays the partition up to the offsets at which it ended when the comparison began.
func (r *replay) run(ctx context.Context) error {
	var rec recorded
	for {
		more, err := r.join.next(ctx, &rec, r.past)
		if err != nil {
			return err
		}
		if !more || rec.open {
			break
		}

		if err := r.command(&rec); err != nil {
			return err
		}

		if err := r.bound(len(r.batch) == batchSize); err != nil {
			return err
		}
		if r.subjects[control].out.Load() {
			break // without a control, there is nothing to compare
		}
	}

	return r.flush()
}

// past folds an event whose command no longer exists.
func (r *replay) past(e *event.Envelope) error {
	if !r.folds(e.Key()) {
		return nil
	}

	if r.cfg.inRange(e.RecordedTime) && e.LastOfCommand &&
		(e.Aggregate == r.cfg.Type.Name || e.Transaction.Type != "") {
		r.tally.expired++
		if e.CommandOffset == lostCommand {
			r.tally.lost++
		}
	}

	if err := r.fold(e); err != nil {
		return err
	}

	return r.bound(false)
}

// bound decides the batch if it is full or if the states exceed their memory, and then frees memory.
func (r *replay) bound(full bool) error {
	if !full && r.states.used <= r.states.limit {
		return nil
	}

	if err := r.flush(); err != nil {
		return err
	}

	return r.states.trim()
}

// folds reports whether the state of a stream is needed. A transaction may need any.
func (r *replay) folds(stream event.StreamKey) bool {
	return r.chosen == nil || r.chosen[stream] || r.cfg.Log.Members != nil
}

// wants reports whether a command is one of those to compare, and whether it is a transaction.
func (r *replay) wants(command *kgo.Record) (wanted, transaction bool) {
	if r.cfg.Log.Members == nil {
		return r.folds(event.StreamKey(command.Key)), false
	}

	key := record.KeyOf(command)
	t := r.cfg.Log.Member(key.In(r.cfg.Log.Name).Aggregate)
	if t == nil || r.chosen != nil && !r.chosen[key] {
		return false, false
	}

	c, _ := t.CommandOf(string(record.CommandType(command)))
	return c.Transaction || t.Name == r.cfg.Type.Name, c.Transaction
}

// command adds a command to the batch if it can be compared, and folds its recorded events. With Diverge, it does not
// fold those of a compared command, because each version continues from its own events.
func (r *replay) command(rec *recorded) error {
	wanted, transaction := r.wants(rec.command)
	if !wanted {
		return r.foldAll(rec.events)
	}

	if transaction {
		if err := r.flush(); err != nil {
			return err
		}
	}

	at, why := r.decided(rec)
	if !r.begun && !at.IsZero() {
		r.begun = true
		if r.join.commands.from > 0 {
			r.tally.since = at
		}
	}

	var t task
	ok := why == "" && r.cfg.inRange(at)
	if ok {
		var err error
		if t, why, err = r.task(rec, at); err != nil {
			return err
		}

		ok = why == ""
		if ok && transaction {
			if t.tx, err = r.newTransaction(rec, &t); err != nil {
				return err
			}
		}
	}

	if why != "" && (at.IsZero() || r.cfg.inRange(at)) {
		r.tally.skipped[why]++
	}

	if ok {
		r.tally.seen(at)
		if len(rec.events) > 0 {
			r.tally.changing++
		}

		t.entry.busy = true
		r.batch = append(r.batch, t)
		if transaction {
			if err := r.flush(); err != nil {
				return err
			}
		}

		if r.cfg.Diverge {
			return nil
		}
	}

	return r.foldAll(rec.events)
}

func (r *replay) foldAll(events []event.Envelope) error {
	for i := range events {
		if !r.folds(events[i].Key()) {
			continue
		}

		if err := r.fold(&events[i]); err != nil {
			return err
		}
	}

	return nil
}

// decided returns when a command was decided, and the reason why it cannot be compared, or "".
func (r *replay) decided(rec *recorded) (at time.Time, why string) {
	o := rec.outcome
	if len(rec.events) > 0 {
		at = rec.events[0].RecordedTime
	} else if o != nil {
		at = o.RecordedTime
	}

	switch {
	case o == nil && len(rec.events) == 0:
		return at, "without_outcome"
	case o == nil:
		return at, "" // it has events, so it was accepted
	case o.Replayed:
		return at, "repeated"
	case o.Kind == event.Accepted && len(o.Events) != len(rec.events):
		return at, "without_events"
	// no variant has decided that
	case o.Kind == event.Rejected && (o.Code == codeUndecodable || o.Code == aggregates.CodeNotUnique):
		return at, o.Code
	case o.Kind == event.Accepted || o.Kind == event.Rejected:
		return at, ""
	}

	return at, o.Kind.String()
}

// task returns the command as the processor saw it, or the reason why it cannot be compared.
func (r *replay) task(rec *recorded, at time.Time) (t task, why string, err error) {
	if r.subjects[candidate].out.Load() {
		r.tally.uncompared++
		return t, "version_left_behind", nil
	}

	c, content, err := record.ParseCommand(rec.command, r.cfg.Log.Name, r.cfg.Log.Members != nil, &r.names)
	if err != nil {
		return t, "unreadable", nil //nolint:nilerr // the format must have changed since it was decided
	}

	body, err := r.decode(&c, content, rec.command.Value)
	if err != nil {
		return t, "unreadable", nil //nolint:nilerr // as above
	}

	e, err := r.states.get(c.Address().Key())
	if err != nil {
		return t, "", err
	}
	if e.broken != "" {
		return t, codeUndecodable, nil
	}

	if r.cfg.Diverge && e.busy { // its state is still being decided
		if err := r.flush(); err != nil {
			return t, "", err
		}

		if r.subjects[candidate].out.Load() { // it got stuck, so the stream's state has not moved on
			r.tally.uncompared++
			return t, "version_left_behind", nil
		}
	}

	if c.Time.IsZero() {
		c.Time = at
	}

	c.Time = c.Time.Truncate(time.Microsecond)
	c.RecordedTime = at
	c.Principal, c.Auth = rec.principal(), ""
	t = task{entry: e, body: body, moves: r.cfg.Diverge, offset: rec.command.Offset}
	for i := range t.command {
		snap := e.under(i)
		c.Version = snap.Version
		t.command[i], t.state[i] = c, snap.State
	}

	if o := rec.outcome; o != nil {
		t.variant = o.Variant
		t.past = verdict{rejected: o.Kind == event.Rejected, code: o.Code, message: o.Message}
	} else {
		t.variant = rec.events[0].Variant
	}

	if len(rec.events) > 0 {
		t.past.events = make([]written, len(rec.events))
		for i := range rec.events {
			ev := &rec.events[i]
			t.past.events[i] = written{ev.Key(), ev.Type, ev.ContentType, ev.Data}
		}
	}

	return t, "", nil
}

// principal returns the principal that the processor had verified.
func (rec *recorded) principal() string {
	if rec.outcome != nil {
		return rec.outcome.Principal
	}

	return rec.events[0].Principal
}

// decode decodes a command. A panic of the codec becomes an error.
func (r *replay) decode(c *event.Command, content string, data []byte) (body any, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			body = nil
			err = fmt.Errorf("%w: panic: %v", event.ErrMalformed, reason)
		}
	}()
	return r.cfg.Log.Member(c.Aggregate).Codec.DecodeCommand(c.Type, content, data)
}

// fold applies a recorded event to its stream, under both versions.
func (r *replay) fold(env *event.Envelope) error {
	e, err := r.states.get(env.Key())
	if err != nil || e.broken != "" {
		return err
	}

	if r.cfg.Diverge && e.busy {
		if err := r.flush(); err != nil {
			return err
		}
	}

	r.tally.folded++
	n := 1
	if e.split {
		n = 2
	}

	for i := range n {
		if e.snaps[i], err = r.extend(e.typ, e.snaps[i], env, r.cfg.Diverge); errors.Is(err, event.ErrCorrupt) {
			return fmt.Errorf("partition %d: %w", r.partition, err)
		} else if err != nil {
			e.broken = err.Error()
			return nil
		}
	}

	r.states.grow(e, n*len(env.Data))
	return nil
}

// extend applies an event to a snapshot. A panic becomes an error. loose accepts any version of the event, because
// with Diverge a version's own stream may have more or fewer events.
func (r *replay) extend(
	t *aggregates.Type,
	s aggregates.Snapshot,
	env *event.Envelope,
	loose bool,
) (next aggregates.Snapshot, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("%w: fold %s: panic: %v", event.ErrUndecodable, env.ID(), reason)
		}
	}()
	s.State = t.Funcs.Copy(s.State) // variants may still be deciding on it
	if !loose {
		return t.Extend(s, env)
	}

	state, err := t.Replay(s.State, env)
	if err != nil {
		return s, err
	}

	return aggregates.Snapshot{State: state, Version: s.Version + 1, RecordedTime: env.RecordedTime}, nil
}
