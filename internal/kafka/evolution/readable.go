package evolution

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// CheckReadable returns an error that wraps event.ErrConfig if the log has an event with a type, a field or an enum
// value that a later release has added. Check lets such a program start, because its processes must be able to restart
// during an upgrade. But a rollback to it would leave streams that no process can read.
//
// CheckReadable reads a log only if a recorded release has something that the program lacks. cipher is nil in a program
// without personal data. Other errors wrap event.ErrUnavailable or event.ErrCorrupt.
func (h History) CheckReadable(ctx context.Context, program Program, cipher personal.Cipher) error {
	recorded, err := h.read(ctx)
	if err != nil {
		return err
	}

	for _, typ := range program.Types {
		current, err := releaseOf(typ, program.ListVersions[typ.Name])
		if err != nil {
			return err
		}

		extended := map[string]bool{}
		_, tolerated := compareWithHistory(current, recorded.releases)
		for _, lacking := range tolerated {
			if !lacking.isCommand && lacking.messageType != anyEvent {
				extended[lacking.messageType] = true
			}
		}

		if err := h.decodeEvents(ctx, typ, extended, cipher); err != nil {
			return err
		}
	}

	return h.checkBoundaryMembers(ctx, program, union(recorded.inventories))
}

// decryptionBatch is the number of events that are decrypted together, so that their keys are read with one query.
const decryptionBatch = 1000

// decodeEvents decodes the events of an aggregate type that have one of the event types.
func (h History) decodeEvents(
	ctx context.Context, typ *aggregates.Type, eventTypes map[string]bool, cipher personal.Cipher,
) error {
	if len(eventTypes) == 0 {
		return nil
	}

	var names record.Names
	var envelope event.Envelope
	var batch []*event.Envelope
	err := h.readTopic(ctx, topology.TopicsOf(h.Prefix, typ.Log()).Events, func(r *kgo.Record) error {
		isEvent := record.ParseEvent(r, typ.Log(), &names, &envelope) == nil
		if !isEvent || envelope.Aggregate != typ.Name || !eventTypes[envelope.Type] {
			return nil
		}

		envelope.Data = bytes.Clone(envelope.Data) // The record is reused.
		batch = append(batch, new(envelope))
		if len(batch) < decryptionBatch {
			return nil
		}

		full := batch
		batch = nil
		return decodeBatch(ctx, typ, full, cipher)
	})
	if err != nil {
		return err
	}

	return decodeBatch(ctx, typ, batch, cipher)
}

// decodeBatch returns an error for the first event that only a later release can read. It ignores damaged events, which
// no release can read.
func decodeBatch(ctx context.Context, typ *aggregates.Type, batch []*event.Envelope, cipher personal.Cipher) error {
	err := personal.Decrypt(ctx, cipher, batch...)
	if errors.Is(err, personal.ErrNoCipher) {
		return explainUnreadable(typ.Name, "an event with encrypted personal data")
	}
	if err != nil {
		return fmt.Errorf("decrypt the events of %s: %w", typ.Name, err)
	}

	for _, e := range batch {
		if _, err := typ.Codec.DecodeEvent(e); errors.Is(err, event.ErrUnknownType) {
			return explainUnreadable(typ.Name, fmt.Sprintf("the event %s (%v)", e.ID(), err))
		}
	}

	return nil
}

// checkBoundaryMembers returns an error if a boundary of the program has events of an aggregate type that the program
// lacks. An aggregate type with its own log is no problem, because the program does not read that log.
func (h History) checkBoundaryMembers(ctx context.Context, program Program, recorded *inventory) error {
	for _, name := range slices.Sorted(maps.Keys(recorded.Logs)) {
		log := recorded.Logs[name]
		hasType := slices.ContainsFunc(program.Types, func(typ *aggregates.Type) bool { return typ.Name == name })
		hasLog := slices.ContainsFunc(program.Types, func(typ *aggregates.Type) bool { return typ.Log() == log })
		if hasType || !hasLog {
			continue
		}

		example, err := h.findEvent(ctx, log, name, func(string) bool { return true })
		if err != nil {
			return err
		}
		if example != "" {
			return explainUnreadable(name, example)
		}
	}

	return nil
}

func explainUnreadable(aggregate, example string) error {
	return fmt.Errorf("%w: a later release has written events of the aggregate %s that this release cannot read, "+
		"such as %s\nThis release could not decide commands for their streams, and its consumers would stop at them. "+
		"Deploy the later release with a correction instead. If this release may ignore a new field, you can also "+
		"name that field in the setting ignore_fields; see "+
		"docs/guides/schema-evolution.md#let-older-releases-ignore-a-field",
		event.ErrConfig, aggregate, example)
}
