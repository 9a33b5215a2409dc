package personaldata

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// effectConsumer is a consumer that still gets the erased data of earlier events.
type effectConsumer struct {
	consumerinfo.Description
	consumerinfo.Effects
}

// effectConsumers returns the consumers with effects that match a condition.
func (s service) effectConsumers(matches func(consumerinfo.Description) bool) (consumers []effectConsumer) {
	for _, consumer := range s.Effects {
		if description := consumer.Describe(); matches(description) {
			consumers = append(consumers, effectConsumer{Description: description, Effects: consumer})
		}
	}

	return consumers
}

// copiesData reports whether a consumer can copy data into other streams, where an erasure must find it.
func copiesData(consumer consumerinfo.Description) bool { return len(consumer.Targets) > 0 }

// forConsumers returns the system as consumers see it.
func (a *attempt) forConsumers() consumerinfo.System {
	return consumerinfo.System{
		Prefix: a.Settings.General.Prefix,
		Logs:   a.Program.ByName(),
		Client: a.Client,
		Kafka:  a.Kafka,
		Pool:   new(a.Consumers.Store.Pool()),
		LogIDs: a.recovered,
		Logger: a.Log,
	}
}

// erasedEvents describes the events whose data an attempt has erased.
type erasedEvents struct {
	// subject is empty if all subjects are erased.
	subject string
	// forgottenAt contains the offset of each stream's last Forgotten event. ends limits the events of each partition.
	forgottenAt map[logStream]int64
	ends        map[logPartition]int64
	// unerased contains the streams that still have the data. All their events count as erased events.
	unerased map[logStream]bool
}

func (a *attempt) erasedEvents() erasedEvents {
	erased := erasedEvents{
		subject:     a.target.Subject,
		forgottenAt: map[logStream]int64{},
		ends:        map[logPartition]int64{},
		unerased:    map[logStream]bool{},
	}
	for _, stream := range a.streams {
		if address, known := a.addressOf(a.target.Tenant, stream); known && stream.Version > 0 {
			partition := logPartition{log: address.Log(), number: stream.Partition}
			erased.forgottenAt[logStream{log: address.Log(), key: address.Key()}] = stream.Offset
			erased.ends[partition] = max(erased.ends[partition], stream.Offset)
		}
	}

	return erased
}

// addUnerasedStreams adds the listed streams that still have data, up to the current ends of their partitions.
func (a *attempt) addUnerasedStreams(ctx context.Context, erased erasedEvents) error {
	endsByLog := map[string]map[int32]kadm.ListedOffset{}
	for _, stream := range a.streams {
		address, known := a.addressOf(a.target.Tenant, stream)
		if !known || !stream.HasData() {
			continue
		}

		log := address.Log()
		if endsByLog[log] == nil {
			topic := topology.TopicsOf(a.Settings.General.Prefix, log).Events
			listed, err := a.Consumers.Kafka.ListEndOffsets(ctx, topic)
			if err := errors.Join(err, listed.Error()); err != nil {
				return fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
			}

			endsByLog[log] = listed[topic]
		}

		key := aggregates.LogOf(a.Program.Logs, log).RecordKey(address)
		number := topology.PartitionOf(key, int32(len(endsByLog[log])))
		erased.ends[logPartition{log: log, number: number}] = endsByLog[log][number].Offset
		erased.unerased[logStream{log: log, key: address.Key()}] = true
	}

	return nil
}

// areReadBy reports whether a consumer reads a log with erased events.
func (e erasedEvents) areReadBy(consumer consumerinfo.Description) bool {
	for partition := range e.ends {
		if consumer.ReadsAny(partition.log) {
			return true
		}
	}

	return false
}

// areNeededFor reports whether a consumer may need erased data to handle an event, which is still encrypted.
func (e erasedEvents) areNeededFor(consumer effectConsumer, envelope *event.Envelope) bool {
	stream := logStream{log: envelope.Address().Log(), key: envelope.Key()}
	if e.unerased[stream] {
		return true
	}
	if envelope.Offset >= e.forgottenAt[stream] {
		return false
	}
	if !consumer.IsTransactional { // Its handlers can also read the past states of the stream.
		return true
	}

	body, _ := encryption.Parse(envelope.Data) // a clear or altered body has no subjects
	return slices.ContainsFunc(body.Subjects, func(c encryption.Ciphertext) bool {
		return e.subject == "" || c.Subject == e.subject
	})
}

// readsPersonalData reports whether a consumer reads a log with personal data.
func (s service) readsPersonalData(consumer consumerinfo.Description) bool {
	return consumer.ReadsAny(s.Program.PersonalLogs()...)
}

// awaitReactors waits until the reactors have handled the events with the target's data, and until their commands are
// decided. It sets a.copying.
func (a *attempt) awaitReactors(ctx, waitCtx context.Context) (err error) {
	consumers := a.effectConsumers(func(c consumerinfo.Description) bool {
		return copiesData(c) && a.readsPersonalData(c)
	})
	if len(consumers) == 0 {
		return nil
	}

	// The progress is read before the streams and their ends. An event that one reactor causes for another in the
	// meantime is then among the unread events of that other reactor.
	events := func() (erasedEvents, error) {
		if err := a.listStreams(ctx); err != nil {
			return erasedEvents{}, err
		}

		erased := a.erasedEvents()
		return erased, a.addUnerasedStreams(ctx, erased)
	}
	a.copying, err = a.awaitConsumers(ctx, waitCtx, consumers, events)
	return err
}

// awaitConsumers waits until consumers have finished some events, which it determines anew for each check. When waitCtx
// ends, it returns the names of the consumers that had not finished at the last check.
func (a *attempt) awaitConsumers(
	ctx, waitCtx context.Context, consumers []effectConsumer, events func() (erasedEvents, error),
) (busy []string, err error) {
	for {
		busy, err := a.findBusy(ctx, consumers, events)
		if err != nil || len(busy) == 0 || backoff.Sleep(waitCtx, pollInterval) != nil {
			return busy, err
		}
	}
}

// findBusy is one check of awaitConsumers.
func (a *attempt) findBusy(
	ctx context.Context, consumers []effectConsumer, events func() (erasedEvents, error),
) (busy []string, err error) {
	works := make([]consumerinfo.Pending, len(consumers))
	for i, consumer := range consumers {
		if works[i], err = consumer.Pending(ctx, a.forConsumers()); err != nil {
			return nil, fmt.Errorf("read the progress of %s: %w", consumer.Name, err)
		}
	}

	erased, err := events()
	if err != nil {
		return nil, err
	}

	for i, consumer := range consumers {
		finished, err := a.hasFinished(ctx, consumer, works[i], erased)
		if err != nil {
			return nil, fmt.Errorf("check the progress of %s: %w", consumer.Name, err)
		}
		if !finished {
			busy = append(busy, consumer.Name)
		}
	}

	return busy, nil
}

// errUnfinished ends the search of hasFinished.
var errUnfinished = errors.New("found an unfinished event")

// hasFinished reports whether a consumer has no work left for the erased events. Its lag and its dead letters in other
// streams do not matter, so the function reads the events in question.
func (a *attempt) hasFinished(
	ctx context.Context, consumer effectConsumer, work consumerinfo.Pending, erased erasedEvents,
) (bool, error) {
	for partition, end := range erased.ends {
		if !consumer.ReadsAny(partition.log) {
			continue
		}

		before := event.Position{Aggregate: partition.log, Partition: partition.number, Offset: end}
		err := work.Read(ctx, a.forConsumers(), before, func(rec *kgo.Record) error {
			var e event.Envelope
			isEvent := record.ParseEvent(rec, partition.log, nil, &e) == nil
			if isEvent && consumer.Wants(partition.log, e.Type) && erased.areNeededFor(consumer, &e) {
				return errUnfinished
			}

			return nil
		})
		if errors.Is(err, errUnfinished) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
	}

	return true, nil
}
