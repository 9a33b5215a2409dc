package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// After an erasure or the deletion of a stream, the system retains the erased keys for the consumers that are behind.
// The key file omits these keys, because a copy would outlive their retention (docs/adr/0056). A restore therefore
// cannot give such a consumer the data that it still needs.

// unfinishedConsumer is a reactor, an outbound topic or a subscriber, with its pending work in the increment.
type unfinishedConsumer struct {
	name    string
	first   consumers.InitialPosition
	wants   map[string][]string
	pending runner.Pending
	// readsStates is true for a subscriber, which can also get personal data from the past states of a stream.
	readsStates bool
}

// needs reports whether the consumer may need a withheld key for an event. withheld contains the versions of the events
// with such keys in the same stream.
func (c unfinishedConsumer) needs(e *event.Envelope, withheld []event.Version) bool {
	switch {
	case len(withheld) == 0, e.Type == personal.ForgottenType, !slices.Contains(c.wants[e.Address().Log()], e.Type):
		return false
	case c.readsStates:
		return e.Version >= slices.Min(withheld)
	default:
		return slices.Contains(withheld, e.Version)
	}
}

// warnOfWithheldKeys adds a warning for each consumer whose pending events may need keys that the key file omits.
func (t *incrementWriter) warnOfWithheldKeys(ctx context.Context) error {
	if t.keyFile == nil || len(t.keyFile.Withheld) == 0 {
		return nil
	}

	for _, consumer := range t.unfinishedConsumers() {
		count, example, err := t.countEventsWithoutKeys(ctx, consumer)
		if err != nil {
			return fmt.Errorf("read the pending events of %s: %w", consumer.name, err)
		}

		if count > 0 {
			t.Warnings = append(t.Warnings, fmt.Sprintf("%s had not finished %d events of deleted or erased streams, "+
				"such as %s. The key file omits their keys, so after a restore %[1]s does not get their personal "+
				"data. Let it finish, or drop these events, and repeat the backup.", consumer.name, count, example))
		}
	}

	return nil
}

func (t *incrementWriter) unfinishedConsumers() (all []unfinishedConsumer) {
	for _, r := range t.Program.Reactors {
		all = append(all, unfinishedConsumer{name: r.Name, first: r.BeginAt, wants: r.Wants, pending: t.Reactors[r.Name]})
	}

	for _, s := range t.Program.Subscribers {
		all = append(all, unfinishedConsumer{
			name:        s.Name,
			first:       s.BeginAt,
			wants:       s.Projection.Wants,
			pending:     t.Subscribers[s.Name],
			readsStates: true,
		})
	}

	return all
}

// countEventsWithoutKeys counts the pending events for which a consumer may need a withheld key. It also returns the
// stream of one of these events.
func (t *incrementWriter) countEventsWithoutKeys(
	ctx context.Context, consumer unfinishedConsumer,
) (count int, example event.Address, err error) {
	neverRead := t.partitionsWithoutOffset(consumer.pending, consumer.wants)
	var names record.Names
	for _, c := range t.copiers {
		startsAtEnd := consumer.first == consumers.End && slices.Contains(neverRead, c.saved)
		if startsAtEnd || len(consumer.wants[c.Log]) == 0 || !t.hasPersonalData(c.Log) {
			continue
		}

		err := consumer.pending.Read(ctx, t.client, t.kafka, t.prefix, c.at(c.NextEvent), func(r *kgo.Record) error {
			var e event.Envelope
			isEvent := record.ParseEvent(r, c.Log, &names, &e) == nil
			stream := event.Address{Tenant: e.Tenant, Aggregate: e.Aggregate, Stream: e.Stream}
			if isEvent && consumer.needs(&e, t.keyFile.Withheld[stream]) {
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
