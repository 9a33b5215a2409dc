package edits

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// refoldNote is for the first screen of dev.
const refoldNote = "States and read models were rebuilt from the events, because the program or its data changed.\n" +
	"  If you have changed a state or an event handler, raise decider.Version before you deploy.\n" +
	"  If you have changed a view, a relation or Search, raise cqrsflow.ListVersion.\n" +
	"  If you have changed a table or a projection, raise its SchemaVersion.\n\n"

// refold discards the local stores, the snapshots and the read models, so that the roles build them from the events.
func (d *editor) refold(ctx context.Context) error {
	if err := datadir.ResetStores(d.Settings); err != nil {
		return err
	}

	if err := d.invalidateSnapshots(ctx); err != nil {
		return fmt.Errorf("invalidate the snapshots: %w", err)
	}

	if err := d.discardReadModels(ctx); err != nil {
		return err
	}

	return d.history.ForgetStates(ctx)
}

// invalidateSnapshots makes the snapshots of all logs unusable. The topics stay, because they record the topology.
func (d *editor) invalidateSnapshots(ctx context.Context) error {
	topics, err := d.admin.ListTopics(ctx)
	if err != nil {
		return err
	}

	var records []*kgo.Record
	for _, log := range d.Program.Names() {
		topic := topology.TopicsOf(d.prefix, log).Snapshots
		for partition := range topics[topic].Partitions {
			records = append(records, record.SnapshotInvalidation(topic, partition))
		}
	}

	client, err := d.newClient(kgo.TransactionalID(d.prefix + ".refold"))
	if err != nil {
		return err
	}
	defer client.Close()

	if err := client.BeginTransaction(); err != nil {
		return err
	}

	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}

	return client.EndTransaction(ctx, kgo.TryCommit)
}

// discardReadModels empties the projections and search indexes, and deletes all progress in the pending logs.
func (d *editor) discardReadModels(ctx context.Context) error {
	store, err := consumerserver.OpenMigratedStore(ctx, d.Settings, d.Log)
	if err != nil {
		return err
	}
	defer store.Close()

	pendingReaders, err := store.ReadersOf(ctx, d.pending.logs())
	if err != nil {
		return err
	}

	for _, consumer := range d.Program.Consumers(d.Settings) {
		// The history stores the events as they are, and the unverifiable projections carry out erasures.
		usesApplication := !consumer.Unverifiable && consumer.Model.Name() != readstore.HistoryModel.Name
		isOutdated := usesApplication || slices.Contains(pendingReaders, consumer.Model.Name())
		if !consumer.Kind.IsReadModel() || !isOutdated {
			continue
		}

		version, err := store.Replace(ctx, consumer.Model)
		if err != nil {
			return err
		}

		if err := d.deleteGroupsBefore(ctx, consumer.Model.Name(), version); err != nil {
			return err
		}
	}

	// A projection that the program no longer has must not come back with the rows of deleted events.
	removed, err := store.OtherVersions(ctx, d.Program.StoredNames(d.Settings))
	if err != nil {
		return err
	}

	for _, version := range removed {
		if version.IsSubscriber || !slices.Contains(pendingReaders, version.Consumer) {
			continue
		}

		if err := store.Remove(ctx, version.Consumer); err != nil {
			return err
		}
	}

	return store.ForgetLogs(ctx, d.pending.logs())
}

// deleteGroupsBefore deletes the consumer groups of a read model's earlier versions, whose lag would grow for ever.
func (d *editor) deleteGroupsBefore(ctx context.Context, model string, version int) error {
	var groups []string
	for earlier := 1; earlier < version; earlier++ {
		groups = append(groups, consumerinfo.GroupID(d.prefix, model, earlier))
	}

	deleted, err := d.admin.DeleteGroups(ctx, groups...)
	if err != nil {
		return fmt.Errorf("delete the consumer groups of %s: %w", model, err)
	}

	for group, response := range deleted {
		if response.Err != nil && !errors.Is(response.Err, kerr.GroupIDNotFound) {
			return fmt.Errorf("delete the consumer group %s: %w", group, response.Err)
		}
	}

	return nil
}
