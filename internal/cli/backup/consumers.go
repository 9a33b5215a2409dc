package backup

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
)

// consumerVersion is the version of every reactor and subscriber. Only projections have other versions.
const consumerVersion = 1

// recordConsumers records the progress of all reactors and subscribers: step 4 in the package documentation.
func (t *incrementWriter) recordConsumers(ctx context.Context) error {
	if err := t.recordLostPositions(ctx); err != nil {
		return err
	}

	t.Reactors = map[string]runner.Pending{}
	for _, r := range t.Program.Reactors {
		progress, err := t.reactorProgress(ctx, r.Name)
		if err != nil {
			return err
		}

		t.Reactors[r.Name] = progress
	}

	t.Subscribers = map[string]runner.Pending{}
	for _, s := range t.Program.Subscribers {
		progress, err := t.subscriberProgress(ctx, s.Name)
		if err != nil {
			return err
		}
		if len(progress.Offsets) > 0 { // A subscriber without offsets has never run.
			t.Subscribers[s.Name] = progress
		}
	}

	return t.recordUnknownConsumers(ctx)
}

// recordLostPositions records the outbound topics that have lost their offsets. A restore would otherwise treat these
// topics as new, and repeat or skip their events.
func (t *incrementWriter) recordLostPositions(ctx context.Context) error {
	t.LostPositions = nil
	shared := reactors.Config{Prefix: t.prefix, Client: t.kafka, Aggregates: t.Program.ByName(), Logger: t.Logger}
	for _, definition := range t.Program.Reactors {
		reactor, err := reactors.New(definition.Configure(shared))
		if err != nil {
			return err
		}

		lost, err := reactor.HasLostPosition(ctx, t.admin)
		if err != nil {
			return err
		}
		if lost {
			t.LostPositions = append(t.LostPositions, definition.Name)
		}
	}

	return nil
}

// hasLostPosition reports whether the source of the restore is a backup in which an outbound topic had lost its
// offsets.
func (r *Restorer) hasLostPosition(name string) bool {
	return r.lastManifest != nil && slices.Contains(r.lastManifest.LostPositions, name)
}

// recordUnknownConsumers records the progress of the consumers that exist in Kafka but not in this release of the
// application. They may belong to another release. Without their progress, a restore with that release would repeat or
// skip their work. A group's name does not show whether its consumer is a reactor or a subscriber, so both kinds of
// dead letters are read.
func (t *incrementWriter) recordUnknownConsumers(ctx context.Context) error {
	names, err := t.unknownConsumers(ctx)
	if err != nil {
		return err
	}

	t.Others = map[string]runner.Pending{}
	for _, name := range names {
		// Read the offsets before the dead letters, so that an event that is being dead-lettered is not missed.
		progress, err := t.subscriberProgress(ctx, name)
		if err != nil {
			return err
		}

		asReactor, err := t.reactorProgress(ctx, name)
		if err != nil {
			return err
		}

		progress.Events = append(progress.Events, asReactor.Events...)
		if len(progress.Offsets) > 0 {
			t.Others[name] = progress
		}
	}

	return nil
}

// unknownConsumers returns the names of the consumers that have a group under the prefix, but are not in the
// application.
func (t *incrementWriter) unknownConsumers(ctx context.Context) ([]string, error) {
	groups, err := t.admin.ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: list the consumer groups: %w", event.ErrUnavailable, err)
	}

	var known []string
	for _, r := range t.Program.Reactors {
		known = append(known, r.Name)
	}

	for _, c := range t.Program.Consumers(t.Settings) {
		known = append(known, c.Model.Name())
	}

	// Reactors and subscribers always have the version 1. Their names contain no dot, so a group with a further dot
	// belongs to a system with a longer prefix.
	pattern := regexp.MustCompile(`^` + regexp.QuoteMeta(t.prefix) + `\.([a-z][a-z0-9_]{0,40})\.v1$`)
	var names []string
	for _, group := range groups.Groups() {
		match := pattern.FindStringSubmatch(group)
		if match != nil && !slices.Contains(known, match[1]) {
			names = append(names, match[1])
		}
	}

	return names, nil
}

// reactorProgress returns a reactor's pending work. It checks all logs, because the running release may read events
// from more logs, and send commands to more logs, than this release does.
func (t *incrementWriter) reactorProgress(ctx context.Context, name string) (runner.Pending, error) {
	decided := map[event.Position]int64{}
	wants := map[string][]string{}
	for _, c := range t.copiers {
		decided[c.at(0)] = c.nextCommand
		wants[c.Log] = nil
	}

	reactor, err := reactors.New(reactors.Config{
		Name:       name,
		Prefix:     t.prefix,
		Client:     t.kafka,
		Aggregates: t.Program.ByName(),
		Wants:      wants,
		Targets:    t.Program.Names(),
		React:      func(*event.Recorded) ([]reactors.Command, error) { return nil, nil }, // never called
		Logger:     t.Logger,
	})
	if err != nil {
		return runner.Pending{}, err
	}

	return reactor.Pending(ctx, decided)
}

// subscriberProgress reads a subscriber's offsets, and then its dead letters. The checkpoints in PostgreSQL are exact.
// The offsets in Kafka follow them with a delay and can expire, so a restore from these offsets alone would repeat
// events.
func (t *incrementWriter) subscriberProgress(ctx context.Context, name string) (runner.Pending, error) {
	next, err := t.committedOffsets(ctx, name)
	if err != nil {
		return runner.Pending{}, err
	}

	var progress runner.Pending
	if t.Settings.Has("postgres.url") {
		err = t.withStore(ctx, func(store *pgstore.Store) (err error) {
			progress.Events, err = t.readSubscriberStore(ctx, store, name, next)
			return err
		})
		if err != nil {
			return runner.Pending{}, err
		}
	} else if len(next) > 0 { // Only an unknown consumer gets here, which may also be a reactor or a projection.
		t.noteOmission(fmt.Sprintf("the checkpoints and dead letters that %s has in PostgreSQL, "+
			"unless the backup has the setting postgres.url", name))
	}

	for _, p := range t.Partitions {
		if offset, found := next[p.at(0)]; found {
			progress.Offsets = append(progress.Offsets, p.at(offset))
		}
	}

	return progress, nil
}

// committedOffsets returns the offsets of a consumer's group by partition.
func (t *incrementWriter) committedOffsets(ctx context.Context, name string) (map[event.Position]int64, error) {
	committed, err := requireAll(t.admin.FetchOffsets(ctx, runner.GroupID(t.prefix, name, consumerVersion)))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("%w: read the offsets of %s: %w", event.ErrUnavailable, name, err)
	}

	next := map[event.Position]int64{}
	for _, p := range t.Partitions {
		if o, ok := committed.Lookup(t.topics(p.Log).Events, p.Partition); ok && o.At >= 0 {
			next[p.at(0)] = o.At
		}
	}

	return next, nil
}

// readSubscriberStore returns a subscriber's dead letters from PostgreSQL. It also updates nextOffsets wherever the
// subscriber's checkpoint is further ahead.
func (t *incrementWriter) readSubscriberStore(
	ctx context.Context, store *pgstore.Store, name string, nextOffsets map[event.Position]int64,
) ([]runner.PendingEvent, error) {
	checkpoints, err := store.EventCheckpoints(ctx, name, consumerVersion)
	if err != nil || len(checkpoints) == 0 {
		return nil, err
	}

	for _, checkpoint := range checkpoints {
		at := event.Position{Aggregate: checkpoint.Aggregate, Partition: checkpoint.Partition}
		if checkpoint.TopicID == t.logIDs[at] { // Ignore checkpoints of topics that were replaced.
			nextOffsets[at] = max(nextOffsets[at], checkpoint.Next)
		}
	}

	stored, err := store.DeadLetters(ctx, pgstore.Selection{Projection: name})
	if err != nil {
		return nil, err
	}

	var letters []runner.PendingEvent
	for _, e := range stored {
		at := event.Position{Aggregate: e.Aggregate, Partition: e.Partition, Offset: e.Offset}
		letters = append(letters, runner.PendingEvent{Event: at})
	}

	return letters, nil
}
