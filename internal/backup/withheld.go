package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// After an erasure or the deletion of a stream, the system retains the erased keys for the consumers that are behind.
// The key file omits these keys, because a copy would outlive their retention (ADR 55). A restore therefore
// cannot give such a consumer the data that it still needs.

// needsWithheldKey reports whether a consumer may need a withheld key for an event. withheld contains the versions of
// the events with such keys in the same stream.
func needsWithheldKey(consumer consumerinfo.Description, e *event.Envelope, withheld []event.Version) bool {
	switch {
	case len(withheld) == 0, e.Type == personal.ForgottenType, !consumer.Wants(e.Address().Log(), e.Type):
		return false
	case consumer.IsTransactional:
		return slices.Contains(withheld, e.Version)
	default: // Its handlers can also get personal data from the past states of the stream.
		return e.Version >= slices.Min(withheld)
	}
}

// warnOfWithheldKeys adds a warning for each consumer whose pending events may need keys that the key file omits.
func (t *incrementWriter) warnOfWithheldKeys(ctx context.Context) error {
	if t.keyFile == nil || len(t.keyFile.Withheld) == 0 {
		return nil
	}

	for _, consumer := range t.Program.Descriptions() {
		count, example, err := t.countEventsWithoutKeys(ctx, consumer)
		if err != nil {
			return fmt.Errorf("read the pending events of %s: %w", consumer.Name, err)
		}

		if count > 0 {
			t.Warnings = append(t.Warnings, fmt.Sprintf("%s had not finished %d events of deleted or erased streams, "+
				"such as %s. The key file omits their keys, so after a restore %[1]s does not get their personal "+
				"data. Let it finish, and repeat the backup. Drop these events only if their effects are no longer "+
				"wanted.", consumer.Name, count, example))
		}
	}

	return nil
}

// countEventsWithoutKeys counts the pending events for which a consumer may need a withheld key. It also returns the
// stream of one of these events.
func (t *incrementWriter) countEventsWithoutKeys(
	ctx context.Context, consumer consumerinfo.Description,
) (count int, example event.Address, err error) {
	pending := t.sectionOf(consumer)[consumer.Name]
	neverRead := t.partitionsWithoutOffset(consumer, pending)
	var names record.Names
	for _, c := range t.copiers {
		startsAtEnd := !consumer.BeginsAtStart && slices.Contains(neverRead, c.saved)
		if startsAtEnd || !consumer.ReadsAny(c.Log) || !t.hasPersonalData(c.Log) {
			continue
		}

		err := pending.Read(ctx, t.forConsumers(), c.at(c.NextEvent), func(r *kgo.Record) error {
			var e event.Envelope
			isEvent := record.ParseEvent(r, c.Log, &names, &e) == nil
			stream := event.Address{Tenant: e.Tenant, Aggregate: e.Aggregate, Stream: e.Stream}
			if isEvent && needsWithheldKey(consumer, &e, t.keyFile.Withheld[stream]) {
				count++
				example = stream
			}

			return nil
		})
		if err != nil {
			return 0, example, err
		}
	}

	return count, example, nil
}
