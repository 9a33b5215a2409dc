package runner

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// verdict determines what a batch does with a record.
type verdict int

const (
	// verdictApply means that the record goes to the sink.
	verdictApply verdict = iota
	// verdictSkip means that the record only moves the checkpoint, because it is not wanted.
	verdictSkip
	// verdictForeign means that cqrsflow did not write the record.
	verdictForeign
	// verdictDeadLetter means that the record cannot be decoded, or that its stream has dead letters.
	verdictDeadLetter
	// verdictHalt means that the partition must stop, because the event's type is not registered, or because the
	// program cannot decrypt the event.
	verdictHalt
)

// reader turns the records of one partition into events or outcomes. It is not safe for concurrent use.
type reader struct {
	partition readmodel.Partition
	aggregate *aggregates.Type
	// raw is Config.Raw.
	raw bool
	// ownsBodies is Config.OwnsBodies.
	ownsBodies bool
	// withoutPersonalData is Config.WithoutPersonalData.
	withoutPersonalData bool
	// canDecrypt is true if the runner has a cipher. clearBodies contains the decrypted bodies of the next batch's
	// events, by offset (see lane.decrypt).
	canDecrypt  bool
	clearBodies map[int64]clearBody
	// verdicts contains the verdicts for the registered and the wanted event types, and otherVerdict that for others.
	verdicts     map[string]verdict
	otherVerdict verdict
	// wantsAllTypes is true if Config.Wants has no types for the partition.
	wantsAllTypes bool
	// filter is Config.Filter, and may be nil.
	filter func(*event.Envelope) bool
	// allOutcomes is Config.AllOutcomes.
	allOutcomes bool
	// wantsOutcome is Config.WantsOutcome, and may be nil.
	wantsOutcome func(*wire.Outcome) bool
	// names caches strings that occur in many records, to save allocations.
	names record.Names
}

func newReader(cfg *Config, p readmodel.Partition) *reader {
	aggregate := cfg.Aggregates[p.Aggregate]
	r := &reader{
		partition: p, aggregate: aggregate, raw: cfg.Raw, filter: cfg.Filter,
		allOutcomes: cfg.AllOutcomes, wantsOutcome: cfg.WantsOutcome,
	}
	r.canDecrypt = cfg.Cipher != nil
	r.ownsBodies = cfg.OwnsBodies
	r.withoutPersonalData = cfg.WithoutPersonalData
	wants := cfg.Wants[p.Aggregate]
	r.wantsAllTypes = len(wants) == 0
	r.verdicts = map[string]verdict{}
	for _, typ := range slices.Concat(aggregate.Events, wants) {
		r.verdicts[typ] = r.judge(slices.Contains(aggregate.Events, typ), slices.Contains(wants, typ))
	}

	r.otherVerdict = r.judge(false, false)
	return r
}

// parseEnvelope parses a record's headers into envelope, and returns the verdict for the event.
func (r *reader) parseEnvelope(rec *kgo.Record, envelope *event.Envelope) (verdict, error) {
	if err := record.ParseEvent(rec, r.partition.Aggregate, &r.names, envelope); err != nil {
		return verdictForeign, err
	}

	typeVerdict := r.verdictForType(envelope.Type)
	if !r.raw && r.aggregate.Member(envelope.Aggregate) == nil { // a later release has added a type to the boundary
		typeVerdict = verdictHalt
	}

	// A filter that accompanies a list of types was derived from the types that this release knows.
	mayFilter := r.filter != nil && (typeVerdict != verdictHalt || r.wantsAllTypes)
	switch {
	case typeVerdict == verdictSkip, mayFilter && !r.filter(envelope):
		return verdictSkip, nil
	case typeVerdict == verdictHalt:
		return verdictHalt, fmt.Errorf("%w: event %s of %s at offset %d has type %s, which is not registered; "+
			"the consumer waits for a release that registers the type, because that release may handle the event",
			event.ErrUnknownType, envelope.ID(), envelope.Aggregate, envelope.Offset, envelope.Type)
	case r.lacksCipherFor(envelope.Data):
		return verdictHalt, fmt.Errorf("event %s of %s at offset %d: %w",
			envelope.ID(), r.partition.Aggregate, envelope.Offset, personal.ErrNoCipher)
	}

	return verdictApply, nil
}

// peek returns the time by which a record is merged, and its verdict without regard to the filter. The time is zero if
// the record is not an event.
func (r *reader) peek(rec *kgo.Record) (time.Time, verdict) {
	typ, recorded, ok := record.PeekEvent(rec, &r.names)
	if !ok || r.partition.Source != readmodel.Events {
		return time.Time{}, verdictSkip
	}

	typeVerdict := r.verdictForType(typ)
	if typeVerdict == verdictApply && r.lacksCipherFor(rec.Value) {
		typeVerdict = verdictHalt
	}

	return mergeTime(recorded, rec), typeVerdict
}

// wantsRecord reports whether a record is an event that would not be skipped, without regard to the filter.
func (r *reader) wantsRecord(rec *kgo.Record) bool {
	_, verdict := r.peek(rec)
	return verdict != verdictSkip
}

// lacksCipherFor reports whether the body of an event has to be decrypted, but the program cannot do that.
func (r *reader) lacksCipherFor(body []byte) bool {
	return !r.raw && !r.withoutPersonalData && !r.canDecrypt && personal.IsEncrypted(body)
}

// judge returns the verdict for an event type. An unknown type is never skipped: the release that has written the event
// may handle it, for example as the successor of a wanted type.
func (r *reader) judge(isRegistered, isWanted bool) verdict {
	switch {
	case !r.raw && !isRegistered:
		return verdictHalt
	case !r.wantsAllTypes && !isWanted:
		return verdictSkip
	}

	return verdictApply
}

func (r *reader) verdictForType(typ string) verdict {
	if known, ok := r.verdicts[typ]; ok {
		return known
	}

	return r.otherVerdict
}

// decodeBody decodes the event's body, unless the projection is raw.
func (r *reader) decodeBody(e *event.Recorded) error {
	if r.raw {
		return nil
	}

	if r.withoutPersonalData {
		return DecodeWithoutPersonalData(r.aggregate, e)
	}

	if body, decrypted := r.clearBodies[e.Offset]; decrypted {
		e.Data = body.data
		e.Erased = body.erased
	}

	body, err := r.aggregate.DecodeEvent(&e.Envelope)
	if err != nil {
		return err
	}

	e.Body = body
	if r.ownsBodies {
		e.Body = readmodel.NewOwnedBody(body)
	}

	return nil
}

// DecodeWithoutPersonalData decodes the body of an event of a log, and leaves its personal fields empty.
func DecodeWithoutPersonalData(log *aggregates.Type, e *event.Recorded) error {
	e.Data = personal.WithoutEncrypted(e.Data)
	body, err := log.DecodeEvent(&e.Envelope)
	if err != nil {
		return err
	}

	// An event from the time before a field became personal contains that field as clear text.
	if message, ok := body.(proto.Message); ok && log.Personal {
		personal.Clear(message, &cqrsflowv1.Forgotten{AllSubjects: true})
	}

	e.Body = body
	e.Data = nil
	return nil
}

// parseOutcome parses the record of an outcome, and returns the verdict for it. With verdictSkip, the outcome may have
// only its RecordedTime and its CommandOffset.
func (r *reader) parseOutcome(rec *kgo.Record) (wire.Outcome, verdict, error) {
	checked, err := record.CheckOutcome(rec, &r.names)
	if err != nil {
		return wire.Outcome{}, verdictForeign, err
	}

	if !r.allOutcomes && checked.HasAppended() {
		return wire.Outcome{RecordedTime: checked.RecordedTime, CommandOffset: checked.CommandOffset}, verdictSkip, nil
	}

	outcome, err := checked.Parse(r.partition.Aggregate, &r.names)
	switch {
	case err != nil:
		return outcome, verdictDeadLetter, err
	case r.wantsOutcome != nil && !r.wantsOutcome(new(outcome)): // a copy, so that the outcome stays on the stack
		return outcome, verdictSkip, nil
	}

	return outcome, verdictApply, nil
}
