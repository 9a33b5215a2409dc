package indexing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// skipAge speeds up the filling of a new index. An event that is older than skipAge is skipped if its stream has later
// events. The documents are then sent for one of the later events, so most of them are sent only once. Recent events
// are never skipped, so that a stream that changes constantly is sent, too. Once searches use the index, no event is
// skipped, because searches rely on the checkpoint.
const skipAge = time.Hour

// rowWriter sends the documents of the rows that one batch has changed.
type rowWriter struct {
	rowReader
	batch *readmodel.Batch
	// lastEvents contains the batch's last event of each stream.
	lastEvents map[event.Address]*event.Recorded
	// erased contains the addresses of the streams with a Forgotten event in the batch.
	erased []string

	upload   upload
	document []byte // reused
	// rejected contains the reasons for the tombstones of the batch's own streams. The other rejections are only
	// counted, because their number has no limit.
	rejected          map[event.Address]error
	rejectedReferrers int
	referrerReason    error
}

func newRowWriter(reader rowReader, batch *readmodel.Batch) *rowWriter {
	w := &rowWriter{
		rowReader:  reader,
		batch:      batch,
		lastEvents: make(map[event.Address]*event.Recorded, len(batch.Events)),
		rejected:   map[event.Address]error{},
	}
	w.ignores = w.isSkipped
	w.upload = upload{index: reader.index, name: reader.status.name, reject: w.reject}
	for i := range batch.Events {
		e := &batch.Events[i]
		w.lastEvents[e.Address()] = e
		if e.Type == personal.ForgottenType {
			w.erased = append(w.erased, e.Address().String())
		}
	}

	return w
}

// write sends all documents that the batch changes, and then the copy of its checkpoint.
func (w *rowWriter) write(ctx context.Context) error {
	add := func(addresses []event.Address) error { return w.addRows(ctx, addresses) }
	for page := range slices.Chunk(w.changed(w.index.List), rowsPerRead) {
		if err := add(page); err != nil {
			return err
		}
	}

	for _, join := range w.index.joins() {
		for page := range slices.Chunk(w.changed(join.List), rowsPerRead) {
			streams, err := w.withoutSkipped(ctx, join.List, page)
			if err != nil {
				return err
			}

			if err := w.eachReferrer(ctx, join, streams, add); err != nil {
				return err
			}
		}
	}

	// A document can contain erased data although its row no longer refers to the stream, if the index lags in the
	// partition of that row.
	if len(w.erased) > 0 && len(w.index.joins()) > 0 {
		addDocuments := func(ids []string) error { return add(w.index.addressesOf(ids)) }
		if err := w.index.Client.ScanJoining(ctx, w.status.name, w.erased, addDocuments); err != nil {
			return err
		}
	}

	if err := w.upload.finish(ctx, w.batch); err != nil || len(w.erased)+w.rejectedReferrers == 0 {
		return err
	}

	// Searches find replaced documents until the next refresh. The receipt of an erasure relies on the checkpoint, so
	// erased data must be gone before the checkpoint moves. Rejected documents are counted with a search.
	return w.index.Client.Refresh(ctx, w.status.name)
}

// changed returns the batch's streams of a list.
func (w *rowWriter) changed(list *listing.List) (streams []event.Address) {
	for address := range w.lastEvents {
		if address.Aggregate == list.Type.Name {
			streams = append(streams, address)
		}
	}

	slices.SortFunc(streams, func(a, b event.Address) int { return cmp.Compare(a.Stream, b.Stream) })
	return streams
}

// maySkip reports whether a stream is skipped if it has later events (see skipAge).
func (w *rowWriter) maySkip(stream event.Address) bool {
	// When dead letters are retried, the later events of their streams may already have been read.
	if w.status.isFilled || len(w.batch.RemoveDeadLetters) > 0 {
		return false
	}

	last := w.lastEvents[stream]
	return last != nil && time.Since(last.RecordedTime) > skipAge
}

// isSkipped reports whether a later batch will send the documents of a stream, whose row has the given version.
func (w *rowWriter) isSkipped(stream event.Address, version event.Version) bool {
	return w.maySkip(stream) && version > w.lastEvents[stream].Version
}

// withoutSkipped removes the streams that are skipped.
func (w *rowWriter) withoutSkipped(
	ctx context.Context, list *listing.List, streams []event.Address,
) ([]event.Address, error) {
	if !slices.ContainsFunc(streams, w.maySkip) {
		return streams, nil
	}

	versions, err := w.versions(ctx, list, streams)
	isSkipped := func(stream event.Address) bool { return w.isSkipped(stream, versions[stream]) }
	return slices.DeleteFunc(streams, isSkipped), err
}

// addRows adds the documents of some rows to the request, and sends the request whenever it is full.
func (w *rowWriter) addRows(ctx context.Context, addresses []event.Address) error {
	rows, err := w.read(ctx, addresses)
	if err != nil {
		return err
	}

	for _, source := range rows {
		if w.isSkipped(source.address, source.Version) {
			continue
		}

		version, err := source.externalVersion()
		if err != nil {
			return err
		}

		id := string(source.address.Key())
		if w.document, err = w.index.appendDocument(w.document[:0], source); err != nil {
			w.reject(id, err)
		}

		if err := w.upload.add(ctx, id, version, w.document); err != nil {
			return err
		}
	}

	return nil
}

// reject records why the document with an ID has been replaced with a tombstone.
func (w *rowWriter) reject(id string, reason error) {
	address := event.StreamKey(id).In(w.index.List.Type.Log())
	if w.lastEvents[address] != nil {
		w.rejected[address] = reason
		return
	}

	w.rejectedReferrers++
	w.referrerReason = fmt.Errorf("%s: %w", address, reason)
}

// rejections rejects all events of the streams whose documents were rejected, because each event of a stream would
// send the same document.
func (w *rowWriter) rejections() error {
	var all []error
	for i := range w.batch.Events {
		if reason := w.rejected[w.batch.Events[i].Address()]; reason != nil {
			all = append(all, readmodel.Reject(&w.batch.Events[i], reason))
		}
	}

	return errors.Join(all...)
}
