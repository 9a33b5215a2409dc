package indexing

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Documents visits the documents in a version of a custom index, so that a release can be compared with them. Only an
// index of events calls events. A document that does not exist is a tombstone.
func (x Index) Documents(
	ctx context.Context, db pg.DB, version int, events readmodel.EventBatches, visit func(readmodel.Document) error,
) error {
	current, err := x.readStatus(ctx, db, version)
	if err != nil || current.identity == "" {
		return err
	}
	if x.Custom.Layout.HasPipeline() {
		return &postgres.IncomparableError{Reason: "an ingest pipeline changes its documents"}
	}

	identity, err := x.Client.Identity(ctx, current.name)
	if err != nil || identity != current.identity { // A lost index is filled again.
		return err
	}

	if x.events() != nil {
		return events(func(batch []event.Recorded) error { return x.visitEventDocuments(ctx, current, batch, visit) })
	}

	for _, list := range x.lists() {
		if !x.canRead(list.Name(), current.lists[list.Name()]) {
			return &postgres.IncomparableError{Reason: "its list " + list.Name() + " belongs to another release"}
		}
	}

	return x.visitRowDocuments(ctx, db, current, visit)
}

// visitRowDocuments leaves out a document whose rows have changed, because it is about to be replaced.
func (x Index) visitRowDocuments(
	ctx context.Context, db pg.DB, current status, visit func(readmodel.Document) error,
) error {
	isPersonal := slices.ContainsFunc(x.lists(), func(list *listing.List) bool { return list.Type.Personal })
	v := newVerification(db, x, current)
	return v.eachPage(ctx, "id, tenant", "true", nil, func(addresses []event.Address) error {
		rows, documents, err := v.readBoth(ctx, addresses)
		if err != nil {
			return err
		}

		for i, source := range rows {
			version, err := source.externalVersion()
			stored := documents[i]
			if err != nil || !stored.Found || stored.Version != version || string(stored.Source) == elastic.Rejected {
				continue
			}

			err = visit(readmodel.Document{
				ID:         source.address.String(),
				IsPersonal: isPersonal,
				Stored:     stored.Source,
				Compute:    func() ([]byte, error) { return x.appendDocument(nil, source) },
			})
			if err != nil {
				return err
			}
		}

		return nil
	})
}

// visitEventDocuments visits the documents that the function returns for each event, and the one after them if it
// exists. It leaves out those of deleted streams.
func (x Index) visitEventDocuments(
	ctx context.Context, current status, events []event.Recorded, visit func(readmodel.Document) error,
) error {
	var all []readmodel.Document
	var ids []string
	var isSurplus []bool
	for i := range events {
		e := &events[i]
		if e.Type == aggregates.DeletedType {
			continue
		}

		// After a panic, Compute reports it.
		values, err := usercode.CatchResult(func() ([]any, error) { return x.events().Documents(e), nil })
		for number := range len(values) + 1 {
			ids = append(ids, documentID(e, number))
			isSurplus = append(isSurplus, number == len(values) && err == nil)
			all = append(all, readmodel.Document{
				ID:      documentID(e, number),
				Compute: func() ([]byte, error) { return x.eventDocument(e, number) },
			})
		}
	}

	documents, err := x.Client.Get(ctx, current.name, ids...)
	if err != nil {
		return err
	}

	for i, stored := range documents {
		if stored.Version == deletedVersion || (isSurplus[i] && !stored.Found) {
			continue
		}

		all[i].Stored = []byte(elastic.Tombstone)
		if stored.Found {
			all[i].Stored = stored.Source
		}

		if err := visit(all[i]); err != nil {
			return err
		}
	}

	return nil
}

// eventDocument returns one of the documents of an event, or a tombstone if the event has fewer.
func (x Index) eventDocument(e *event.Recorded, number int) ([]byte, error) {
	values := x.events().Documents(e)
	if number >= len(values) {
		return []byte(elastic.Tombstone), nil
	}

	return appendValue(nil, metadataOf(e), values[number])
}
