package indexing

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// bulkBytes is the approximate size of a request. Proxies often reject more than 1 MiB. If the limit is lower, each
// request is refused and divided, which is slower.
const bulkBytes = 900 << 10

// upload sends the documents of one batch. It uses as few requests as possible, because the server waits for its disk
// after each request.
type upload struct {
	index Index
	// name is the name of the index in Elasticsearch.
	name string
	// reject is called for each document that the index has rejected.
	reject func(id string, reason error)

	bulk elastic.Bulk
}

// add adds a copy of a document to the request. If the request is full, add sends it first.
func (u *upload) add(ctx context.Context, id string, version int64, document []byte) error {
	if u.bulk.Bytes()+len(document) > bulkBytes {
		if err := u.flush(ctx); err != nil {
			return err
		}
	}

	u.bulk.Add(id, version, document)
	return nil
}

// finish sends the remaining documents, and the copy of the checkpoint after a batch.
func (u *upload) finish(ctx context.Context, batch *readmodel.Batch) error {
	id := checkpointID(batch.Partition.Aggregate, batch.Partition.Number)
	u.bulk.Add(id, batch.To.Next, []byte(elastic.Tombstone))
	return u.flush(ctx)
}

// flush sends the request, and replaces the rejected documents with tombstones, which removes their former data.
func (u *upload) flush(ctx context.Context) error {
	failures, err := u.send(ctx)
	if err != nil {
		return err
	}

	if err := u.replaceWithTombstones(ctx, failures); err != nil {
		return err
	}

	// The index works, but it may have been repaired only after the first request. A document is at fault only if it
	// is rejected again.
	for _, failure := range failures {
		u.bulk.Add(failure.ID, failure.Version, failure.Document)
	}

	if failures, err = u.send(ctx); err != nil {
		return err
	}

	hasPersonalData := slices.ContainsFunc(u.index.lists(), func(l *listing.List) bool { return l.Type.Personal })
	for _, failure := range failures {
		reason := failure.Error
		if hasPersonalData && !failure.IsTooLarge() {
			reason = reason.WithoutValues()
		}

		u.reject(failure.ID, fmt.Errorf("the search index rejected the document: %w", reason))
	}

	return nil
}

// send sends the request unless it is empty, and returns the documents that may be invalid. Any other failure is an
// error.
func (u *upload) send(ctx context.Context) ([]elastic.Failure, error) {
	failures, err := u.bulk.Send(ctx, u.index.Client, u.name)
	for _, failure := range failures {
		if !failure.MayBeInvalid() {
			return nil, u.refusal(failure)
		}
	}

	return failures, err
}

// replaceWithTombstones returns an error if the index is blocked or misconfigured, because such an index rejects
// tombstones, too.
func (u *upload) replaceWithTombstones(ctx context.Context, rejected []elastic.Failure) error {
	for _, document := range rejected {
		u.bulk.Add(document.ID, document.Version, []byte(elastic.Rejected))
	}

	failures, err := u.send(ctx)
	if len(failures) > 0 {
		return u.refusal(failures[0])
	}

	return err
}

// refusal returns the error for a failure that may be temporary: the server is overloaded, or the index is deleted,
// closed, or read-only because a disk is full.
func (u *upload) refusal(failure elastic.Failure) error {
	return fmt.Errorf("%w: the search index %s does not accept documents: %d %w",
		event.ErrUnavailable, u.name, failure.Status, failure.Error)
}
