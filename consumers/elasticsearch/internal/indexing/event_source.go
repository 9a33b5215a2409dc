package indexing

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// The external versions in an index of events. A document never changes, so it needs only one version. The tombstone of
// a deleted stream has a higher one, so that neither a repeated nor a late batch can bring the document back.
const (
	eventDocumentVersion = 1
	deletedVersion       = 2
)

// versionSeparator follows the stream's address in the ID of an event's document. No address contains it.
const versionSeparator = "@"

// Events defines the documents of an index of events.
type Events struct {
	// Selection selects the events. It lacks the Model.
	Selection readmodel.Projection
	// Tenanted reports whether the events belong to tenants.
	Tenanted bool
	// Declared describes the events for Index.Declares.
	Declared string
	// Documents returns the values to encode as JSON. It returns nil for an event without a handler.
	Documents func(e *event.Recorded) []any
}

// StreamOf returns the ID of the stream that the ID of a document contains, in any kind of index.
func StreamOf(documentID string) event.StreamID {
	address, _, _ := strings.Cut(documentID, versionSeparator)
	return event.StreamID(address[strings.LastIndexByte(address, '/')+1:])
}

// documentID returns the ID of a document of an event, such as "acme/order/o-1@3.0". The numbers begin at 0.
func documentID(e *event.Recorded, number int) string {
	return eventID(e) + "." + strconv.Itoa(number)
}

// eventID returns the part that the IDs of an event's documents share.
func eventID(e *event.Recorded) string {
	return e.Address().String() + versionSeparator + strconv.FormatInt(int64(e.Version), 10)
}

func metadataOf(e *event.Recorded) elastic.Metadata {
	return elastic.Metadata{ID: e.Stream, Tenant: e.Tenant, Stream: e.Address().String()}
}

// eventSource is the source of an index of events. It builds the documents from the batch alone.
type eventSource struct{ sink }

// markRetries implements source. It marks nothing, because the documents of an event never change.
func (eventSource) markRetries(context.Context, []readmodel.DeadLetter) error { return nil }

// write implements source.
func (s eventSource) write(ctx context.Context, current status, batch *readmodel.Batch) error {
	w := &eventWriter{documents: s.index.events().Documents, rejected: map[string]error{}}
	w.upload = upload{index: s.index, name: current.name, reject: w.reject}

	deleted := blockedDeletions(batch)
	counts := make([]int, len(batch.Events)) // the number of documents of each event
	for i := range batch.Events {
		e := &batch.Events[i]
		if e.Type == aggregates.DeletedType {
			deleted = append(deleted, e.Address().String())
			continue
		}

		var err error
		if counts[i], err = w.addEvent(ctx, e); err != nil {
			return err
		}
	}

	if err := w.removeStreams(ctx, deleted); err != nil {
		return err
	}
	if err := w.upload.finish(ctx, batch); err != nil || len(w.rejected) == 0 {
		return err
	}
	if err := s.checkOwner(ctx, batch); err != nil {
		return err
	}

	return w.withdrawRejected(ctx, batch, counts)
}

// checkOwner returns wire.ErrFenced if another process has stored the batch. That process may have indexed the events
// since, so their documents must not be withdrawn.
func (s eventSource) checkOwner(ctx context.Context, batch *readmodel.Batch) error {
	current, err := s.readReadyStatus(ctx, batch)
	if err == nil && current.own.at(batch.Partition.Aggregate, batch.Partition.Number).Next > batch.From.Next {
		return fmt.Errorf("%w: another process has moved the checkpoint of %s", wire.ErrFenced, batch.Partition)
	}

	return err
}

// blockedDeletions returns the addresses of the streams whose deletion the batch queues behind a dead letter. Their
// documents must not stay visible until an operator acts. Each deletion remains queued, so that it also removes the
// documents that a retry adds.
func blockedDeletions(batch *readmodel.Batch) (addresses []string) {
	if batch.IsRetry {
		return nil
	}

	var names record.Names
	for _, letter := range batch.AddDeadLetters {
		typ, _, _ := record.PeekEvent(batch.RecordAt(letter.Offset), &names)
		if typ == aggregates.DeletedType {
			addresses = append(addresses, letter.Stream.In(batch.Partition.Aggregate).String())
		}
	}

	return addresses
}

// eventWriter sends the documents of the events in one batch.
type eventWriter struct {
	documents func(*event.Recorded) []any
	upload    upload
	document  []byte // reused
	// rejected contains the reason for each event with a rejected document, by eventID.
	rejected map[string]error
}

// addEvent adds the documents of an event to the upload, and returns their number.
func (w *eventWriter) addEvent(ctx context.Context, e *event.Recorded) (count int, err error) {
	values, err := usercode.CatchResult(func() ([]any, error) { return w.documents(e), nil })
	if err != nil {
		w.reject(documentID(e, 0), fmt.Errorf("the documents cannot be built: %w", err))
		return 0, nil
	}

	metadata := metadataOf(e)
	for number, value := range values {
		if err := w.addValue(ctx, documentID(e, number), metadata, value); err != nil {
			return 0, err
		}
	}

	return len(values), nil
}

// addValue adds one result of the application's function to the upload.
func (w *eventWriter) addValue(ctx context.Context, id string, metadata elastic.Metadata, value any) error {
	// The value can have a MarshalJSON method of the application.
	encode := func() ([]byte, error) { return appendValue(w.document[:0], metadata, value) }
	document, err := usercode.CatchResult(encode)
	if err != nil {
		w.reject(id, fmt.Errorf("the document cannot be encoded: %w", err))
		return nil
	}

	w.document = document
	return w.upload.add(ctx, id, eventDocumentVersion, document)
}

// removeStreams adds a tombstone to the upload for each document of the deleted streams. Only the index knows how many
// documents their earlier events had.
func (w *eventWriter) removeStreams(ctx context.Context, addresses []string) error {
	if len(addresses) == 0 {
		return nil
	}

	// The scan must also find the documents of this batch.
	if err := w.upload.flush(ctx); err != nil {
		return err
	}

	return w.upload.index.Client.ScanStreams(ctx, w.upload.name, addresses, func(ids []string) error {
		for _, id := range ids {
			if err := w.upload.add(ctx, id, deletedVersion, []byte(elastic.Tombstone)); err != nil {
				return err
			}
		}

		return nil
	})
}

// reject records why the document with an ID is missing. The first reason of each event is kept.
func (w *eventWriter) reject(id string, reason error) {
	ofEvent := id[:strings.LastIndexByte(id, '.')]
	if w.rejected[ofEvent] == nil {
		w.rejected[ofEvent] = reason
	}
}

// withdrawRejected returns the rejections of the events that have a rejected document. These events, and the later
// events of their streams, become dead letters. So it first replaces all their documents with tombstones, which a retry
// can overwrite. Otherwise a sum would include a part of an event, even after an operator has dropped it.
func (w *eventWriter) withdrawRejected(ctx context.Context, batch *readmodel.Batch, counts []int) error {
	var rejections []error
	isBlocked := map[event.StreamKey]bool{}
	for i := range batch.Events {
		e := &batch.Events[i]
		if reason := w.rejected[eventID(e)]; reason != nil {
			rejections = append(rejections, readmodel.Reject(e, reason))
			isBlocked[e.Key()] = true
		}
		if !isBlocked[e.Key()] {
			continue
		}

		for number := range counts[i] {
			err := w.upload.add(ctx, documentID(e, number), eventDocumentVersion, []byte(elastic.Tombstone))
			if err != nil {
				return err
			}
		}
	}

	if err := w.upload.flush(ctx); err != nil {
		return err
	}

	return errors.Join(rejections...)
}
