package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// batchSize is the number of decisions that a variant makes at a time.
const batchSize = 512

// reasonErased is the key of Report.Skipped for commands that an erasure of personal data affects. It is also the value
// of entry.broken for a stream with an erased event, because the states that were live cannot be computed any more.
const reasonErased = "erased"

// reasonUnreadable is the key of Report.Skipped for commands that can no longer be decoded.
const reasonUnreadable = "unreadable"

// replay compares the variants on one partition. It is not safe for concurrent use.
type replay struct {
	cfg        *Config
	partition  int32
	join       *join
	states     *states
	evaluators [2]*evaluator
	chosen     map[event.StreamKey]bool // nil means all streams
	ignored    ignoredFields
	tally      *tally
	samples    *reservoir

	names record.Names
	// batch contains the tasks that the next call of flush decides.
	batch []task
	// begun reports whether a command with a known decision time has been read.
	begun bool
}

// run replays the partition up to the offsets at which it ended when the comparison began.
func (r *replay) run(ctx context.Context) error {
	var rec recordedCommand
	for {
		more, err := r.join.next(ctx, &rec, r.foldWithoutCommand)
		if err != nil {
			return err
		}
		if !more || rec.incomplete {
			break
		}

		if err := r.addCommand(&rec); err != nil {
			return err
		}

		if err := r.flushAndTrim(len(r.batch) == batchSize); err != nil {
			return err
		}
		if r.evaluators[control].excluded.Load() {
			break // without a control, there is nothing to compare
		}
	}

	return r.flush()
}

// foldWithoutCommand folds an event whose command no longer exists.
func (r *replay) foldWithoutCommand(envelope *recordedEvent) error {
	if !r.needsState(envelope.Key()) {
		return nil
	}

	isCompared := envelope.Aggregate == r.cfg.Type.Name || envelope.Transaction.Type != ""
	if isCompared && envelope.LastOfCommand && r.cfg.inRange(envelope.times()) {
		r.tally.expired++
		if envelope.CommandOffset == lostCommand {
			r.tally.lost++
		}
	}

	if err := r.fold(envelope); err != nil {
		return err
	}

	const batchIsFull = false
	return r.flushAndTrim(batchIsFull)
}

// flushAndTrim decides the batch and then frees memory, if the batch is full or the states exceed their memory limit.
func (r *replay) flushAndTrim(full bool) error {
	if !full && r.states.used <= r.states.limit {
		return nil
	}

	if err := r.flush(); err != nil {
		return err
	}

	return r.states.trim()
}

// needsState reports whether the state of a stream is needed. In a boundary, all states are needed, because a
// transaction may load any stream.
func (r *replay) needsState(stream event.StreamKey) bool {
	return r.chosen == nil || r.chosen[stream] || r.cfg.Log.Members != nil
}

// classify reports whether a command is to be compared, and whether it is a transaction.
func (r *replay) classify(command *kgo.Record) (wanted, isTransaction bool) {
	if r.cfg.Log.Members == nil {
		return r.needsState(event.StreamKey(command.Key)), false
	}

	key := record.KeyOf(command)
	typ := r.cfg.Log.Member(key.In(r.cfg.Log.Name).Aggregate)
	if typ == nil || (r.chosen != nil && !r.chosen[key]) {
		return false, false
	}

	commandType, _ := typ.CommandOf(string(record.CommandType(command)))
	return commandType.Transaction || typ.Name == r.cfg.Type.Name, commandType.Transaction
}

// addCommand adds a command to the batch if it can be compared, and folds its recorded events. With Diverge, it does
// not fold the events of a compared command, because each variant continues from its own events.
func (r *replay) addCommand(rec *recordedCommand) error {
	wanted, isTransaction := r.classify(rec.command)
	if !wanted {
		return r.foldAll(rec.events)
	}

	if isTransaction { // a transaction must be alone in its batch
		if err := r.flush(); err != nil {
			return err
		}
	}

	at := rec.times(r.cfg.Log, &r.names)
	if !r.begun && !at.decided.IsZero() {
		r.begun = true
		if r.join.firstCommand > 0 { // earlier commands no longer exist
			r.tally.since = at.decided
		}
	}

	if !r.cfg.inRange(at) {
		return r.foldAll(rec.events)
	}
	if reason := rec.skipReason(); reason != "" {
		return r.skip(rec, reason)
	}

	added, skipReason, err := r.newTask(rec, at)
	if err != nil {
		return err
	}
	if skipReason != "" {
		return r.skip(rec, skipReason)
	}

	if isTransaction {
		added.tx, err = r.newTransaction(rec, &added)
		if err != nil {
			return err
		}
	}

	added.entry.inBatch = true
	r.batch = append(r.batch, added)
	if isTransaction {
		if err := r.flush(); err != nil {
			return err
		}
	}

	if added.tx.needsErasedStream() {
		return r.skip(rec, reasonErased)
	}

	r.tally.decided.include(at.decided)
	r.tally.effective.include(at.effective)
	if len(rec.events) > 0 {
		r.tally.withEvents++
	}

	if r.cfg.Diverge {
		return nil
	}

	return r.foldAll(rec.events)
}

// skip counts a command that cannot be compared, and folds its events.
func (r *replay) skip(rec *recordedCommand, reason string) error {
	r.tally.skipped[reason]++
	return r.foldAll(rec.events)
}

// foldAll folds the events of those streams whose states are needed.
func (r *replay) foldAll(events []recordedEvent) error {
	for i := range events {
		if !r.needsState(events[i].Key()) {
			continue
		}

		if err := r.fold(&events[i]); err != nil {
			return err
		}
	}

	return nil
}

// skipReason returns "" if the command can be compared, and otherwise a key of Report.Skipped.
func (rec *recordedCommand) skipReason() string {
	outcome := rec.outcome
	isErased := func(e recordedEvent) bool { return e.erased }
	switch {
	case string(record.CommandType(rec.command)) == personal.ForgetType, slices.ContainsFunc(rec.events, isErased):
		return reasonErased
	case outcome == nil && len(rec.events) == 0:
		return "without_outcome"
	case outcome == nil:
		return "" // it has events, so it was accepted
	case outcome.Replayed:
		return "repeated"
	case outcome.Kind == event.Accepted && len(outcome.Events) != len(rec.events):
		return "without_events"
	case outcome.Kind == event.Rejected &&
		(outcome.Code == codeUndecodable || outcome.Code == wire.CodeNotUnique):
		return outcome.Code // the processor rejected the command, not a variant
	case outcome.Kind == event.Accepted || outcome.Kind == event.Rejected:
		return ""
	}

	return outcome.Kind.String()
}

// newTask returns the command as the processor saw it, or the reason why it cannot be compared.
func (r *replay) newTask(rec *recordedCommand, at commandTimes) (built task, skipReason string, err error) {
	if r.evaluators[candidate].excluded.Load() {
		r.tally.uncompared++
		return built, "version_left_behind", nil
	}

	command, contentType, err := record.ParseCommand(rec.command, r.cfg.Log.Name, r.cfg.Log.Members != nil, &r.names)
	if err != nil {
		return built, reasonUnreadable, nil //nolint:nilerr // the format must have changed since it was decided
	}

	body, err := decodeCommand(r.cfg.Log, &command, contentType, rec.command.Value)
	if err != nil {
		return built, reasonUnreadable, nil //nolint:nilerr // as above
	}

	stream, err := r.states.get(command.Address().Key())
	if err != nil {
		return built, "", err
	}
	if stream.broken == reasonErased {
		return built, reasonErased, nil
	}
	if stream.broken != "" {
		return built, codeUndecodable, nil
	}

	if r.cfg.Diverge && stream.inBatch { // its state is still being decided
		if err := r.flush(); err != nil {
			return built, "", err
		}

		if r.evaluators[candidate].excluded.Load() { // the candidate got stuck, so the state has not advanced
			r.tally.uncompared++
			return built, "version_left_behind", nil
		}
	}

	rec.complete(&command, at)
	needsStates := r.cfg.Diverge || r.cfg.App.hasDeadlines(r.cfg.Log.Name)
	built = task{entry: stream, body: body, needsStates: needsStates, offset: rec.command.Offset}
	for i := range built.command {
		snapshot := stream.snapshot(i)
		command.Version = snapshot.Version
		built.command[i] = command
		built.state[i] = snapshot.State
	}

	if outcome := rec.outcome; outcome != nil {
		built.assignment = outcome.Variant
		built.defaults = outcome.DefaultVariants
		built.live = result{rejected: outcome.Kind == event.Rejected, code: outcome.Code, message: outcome.Message}
	} else {
		built.assignment = rec.events[0].Variant
	}

	stream.assigned = stream.assigned || built.assignment != "" // with Diverge, the command's events are not folded

	if len(rec.events) > 0 {
		built.live.events = make([]encodedEvent, len(rec.events))
		for i := range rec.events {
			ev := &rec.events[i]
			built.live.events[i] = encodedEvent{
				stream:      ev.Key(),
				typ:         ev.Type,
				contentType: ev.ContentType,
				data:        ev.Data,
			}
		}
	}

	return built, "", nil
}

// decodeCommand returns the body of a command to a log. It fails if the program lacks one of its fields.
func decodeCommand(log *aggregates.Type, command *wire.Command, contentType string, data []byte) (any, error) {
	return usercode.CatchResult(func() (any, error) {
		body, err := log.Member(command.Aggregate).Codec.DecodeCommand(command.Type, contentType, data)
		if message, ok := body.(proto.Message); ok {
			if field := codec.UnknownField(message); field != "" {
				return nil, fmt.Errorf("%w %s", wire.ErrUnknownField, field)
			}
		}

		return body, err
	})
}

// complete gives a command the times and the principal with which the processor has decided it.
func (rec *recordedCommand) complete(command *wire.Command, at commandTimes) {
	command.Time = at.effective
	command.RecordedTime = at.decided
	command.Auth = ""
	if rec.outcome != nil {
		command.Principal = rec.outcome.Principal
	} else {
		command.Principal = rec.events[0].Principal
	}
}

// fold applies a recorded event to its stream, under both variants.
func (r *replay) fold(env *recordedEvent) error {
	stream, err := r.states.get(env.Key())
	if err != nil || stream.broken != "" {
		return err
	}

	if r.cfg.Diverge && stream.inBatch {
		if err := r.flush(); err != nil {
			return err
		}
	}

	if env.erased {
		stream.broken = reasonErased
		return nil
	}

	r.tally.folded++
	stream.assigned = stream.assigned || wire.StreamAssignment(&env.Envelope) != ""
	snapshots := stream.snapshotCount()
	for i := range snapshots {
		stream.snapshots[i], err = usercode.CatchResult(func() (aggregates.Snapshot, error) {
			return r.extend(stream.typ, stream.snapshots[i], &env.Envelope, r.cfg.Diverge)
		})
		if errors.Is(err, event.ErrCorrupt) {
			return fmt.Errorf("partition %d: %w", r.partition, err)
		}

		if err != nil {
			stream.broken = err.Error()
			return nil
		}
	}

	r.states.grow(stream, snapshots*len(env.Data))
	return nil
}

// extend applies an event to a snapshot. If ignoreVersion is set, the event may have any stream version, because with
// Diverge a variant's stream may have more or fewer events than the live stream.
func (r *replay) extend(
	typ *aggregates.Type,
	snapshot aggregates.Snapshot,
	env *event.Envelope,
	ignoreVersion bool,
) (aggregates.Snapshot, error) {
	snapshot.State = typ.Funcs.Copy(snapshot.State) // variants may still be reading the old state
	if !ignoreVersion {
		return typ.Extend(snapshot, env)
	}

	state, err := typ.Replay(snapshot.State, env)
	if err != nil {
		return snapshot, err
	}

	return aggregates.Snapshot{State: state, Version: snapshot.Version + 1, RecordedTime: env.RecordedTime}, nil
}
