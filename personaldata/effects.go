package personaldata

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/topology"
)

// effectConsumer is a reactor, a subscriber or an outbound topic. It still gets the erased data of earlier events.
type effectConsumer struct {
	name string
	// wants contains the event types that the consumer handles, by log.
	wants map[string][]string
	// isSubscriber is true for a subscriber, which can also get the data by reading the past states of a stream.
	isSubscriber bool
	// pending returns the consumer's unfinished work.
	pending func(context.Context) (runner.Pending, error)
}

// copyingConsumers returns the reactors.
func (s service) copyingConsumers() (consumers []effectConsumer) {
	for _, definition := range s.Program.Reactors {
		if definition.Outbound == nil {
			consumers = append(consumers, s.reactorConsumer(definition))
		}
	}

	return consumers
}

// deliveringConsumers returns the outbound topics and the subscribers.
func (a *attempt) deliveringConsumers() (consumers []effectConsumer) {
	for _, definition := range a.Program.Reactors {
		if definition.Outbound != nil {
			consumers = append(consumers, a.reactorConsumer(definition))
		}
	}

	for _, stored := range a.Consumers().Stored() {
		if stored.Kind() == consumeradmin.Subscriber {
			consumers = append(consumers, a.subscriberConsumer(stored))
		}
	}

	return consumers
}

func (a *attempt) subscriberConsumer(subscriber *consumeradmin.Stored) effectConsumer {
	return effectConsumer{
		name:         subscriber.Name(),
		wants:        subscriber.Runner.Wants,
		isSubscriber: true,
		pending:      func(ctx context.Context) (runner.Pending, error) { return a.subscriberWork(ctx, subscriber) },
	}
}

// reactorConsumer describes a reactor or an outbound topic, which need not run in this process.
func (s service) reactorConsumer(definition program.Reactor) effectConsumer {
	shared := reactors.Config{
		Prefix:     s.Settings.General.Prefix,
		Client:     s.Kafka,
		Admin:      s.Client,
		Aggregates: s.Program.ByName(),
	}
	pending := func(ctx context.Context) (runner.Pending, error) {
		reactor, err := reactors.New(definition.Configure(shared))
		if err != nil {
			return runner.Pending{}, err
		}

		return reactor.Unfinished(ctx)
	}

	return effectConsumer{name: definition.Name, wants: definition.Wants, pending: pending}
}

// subscriberWork returns a subscriber's unfinished work. It reads the checkpoints before the dead letters and the
// waiting events, because events move in that direction.
func (a *attempt) subscriberWork(ctx context.Context, subscriber *consumeradmin.Stored) (runner.Pending, error) {
	var work runner.Pending
	checkpoints, err := activeCheckpoints(ctx, subscriber.Store)
	if err != nil {
		return work, err
	}

	for _, c := range slices.DeleteFunc(checkpoints, a.recovered.isOutdated) {
		next := event.Position{Aggregate: c.Aggregate, Partition: c.Partition, Offset: c.Next}
		work.Offsets = append(work.Offsets, next)
	}

	work.Events, err = a.Store.Unfinished(ctx, subscriber.Name())
	return work, err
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
			listed, err := a.Consumers().Kafka.ListEndOffsets(ctx, topic)
			if err := errors.Join(err, listed.Error()); err != nil {
				return fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
			}

			endsByLog[log] = listed[topic]
		}

		number := topology.PartitionOf(address.RecordKey(), int32(len(endsByLog[log])))
		erased.ends[logPartition{log: log, number: number}] = endsByLog[log][number].Offset
		erased.unerased[logStream{log: log, key: address.Key()}] = true
	}

	return nil
}

// areReadBy reports whether a consumer reads a log with erased events.
func (e erasedEvents) areReadBy(consumer effectConsumer) bool {
	for partition := range e.ends {
		if len(consumer.wants[partition.log]) > 0 {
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
	if consumer.isSubscriber {
		return true
	}

	body, _ := encryption.Parse(envelope.Data) // a clear or altered body has no subjects
	return slices.ContainsFunc(body.Subjects, func(c encryption.Ciphertext) bool {
		return e.subject == "" || c.Subject == e.subject
	})
}

// readsPersonalData reports whether a consumer reads a log with personal data.
func (s service) readsPersonalData(consumer effectConsumer) bool {
	return slices.ContainsFunc(s.Program.PersonalLogs(), func(log string) bool { return len(consumer.wants[log]) > 0 })
}

// awaitReactors waits until the reactors have handled the events with the target's data, and until their commands are
// decided. It sets a.copying.
func (a *attempt) awaitReactors(ctx, waitCtx context.Context) (err error) {
	consumers := slices.DeleteFunc(a.copyingConsumers(), func(c effectConsumer) bool { return !a.readsPersonalData(c) })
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
func (s service) awaitConsumers(
	ctx, waitCtx context.Context, consumers []effectConsumer, events func() (erasedEvents, error),
) (busy []string, err error) {
	for {
		busy, err := s.findBusy(ctx, consumers, events)
		if err != nil || len(busy) == 0 || backoff.Sleep(waitCtx, pollInterval) != nil {
			return busy, err
		}
	}
}

// findBusy is one check of awaitConsumers.
func (s service) findBusy(
	ctx context.Context, consumers []effectConsumer, events func() (erasedEvents, error),
) (busy []string, err error) {
	works := make([]runner.Pending, len(consumers))
	for i, consumer := range consumers {
		if works[i], err = consumer.pending(ctx); err != nil {
			return nil, fmt.Errorf("read the progress of %s: %w", consumer.name, err)
		}
	}

	erased, err := events()
	if err != nil {
		return nil, err
	}

	for i, consumer := range consumers {
		finished, err := s.hasFinished(ctx, consumer, works[i], erased)
		if err != nil {
			return nil, fmt.Errorf("check the progress of %s: %w", consumer.name, err)
		}
		if !finished {
			busy = append(busy, consumer.name)
		}
	}

	return busy, nil
}

// errUnfinished ends the search of hasFinished.
var errUnfinished = errors.New("found an unfinished event")

// hasFinished reports whether a consumer has no work left for the erased events. Its lag and its dead letters in other
// streams do not matter, so the function reads the events in question.
func (s service) hasFinished(
	ctx context.Context, consumer effectConsumer, work runner.Pending, erased erasedEvents,
) (bool, error) {
	for partition, end := range erased.ends {
		wanted := consumer.wants[partition.log]
		if len(wanted) == 0 {
			continue
		}

		before := event.Position{Aggregate: partition.log, Partition: partition.number, Offset: end}
		err := work.Read(ctx, s.Client, s.Kafka, s.Settings.General.Prefix, before, func(rec *kgo.Record) error {
			var e event.Envelope
			isEvent := record.ParseEvent(rec, partition.log, nil, &e) == nil
			if isEvent && slices.Contains(wanted, e.Type) && erased.areNeededFor(consumer, &e) {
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
