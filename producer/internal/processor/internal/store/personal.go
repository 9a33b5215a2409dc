package store

import (
	"context"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// The store contains personal data as clear text. Two steps remove that data after a Forgotten event. First, the
// processor replaces the stream's snapshot and events by the new state. A Loader cannot compute states, so it marks the
// stream instead (see Forgotten). Second, Purge removes the replaced values from Pebble's files.

// isForgotten reports whether an event that appendStored has encoded is a Forgotten event.
func isForgotten(stored []byte) bool {
	var envelope event.Envelope
	return parseStored(stored, &envelope) == nil && envelope.Type == personal.ForgottenType
}

// Forgotten returns up to limit streams for which a Loader has written a Forgotten event, in the order of their keys.
// It begins after the given stream, or with the first stream if after is empty.
func (s *Store) Forgotten(after event.StreamKey, limit int) (ids []event.StreamKey, err error) {
	return s.marked(kindForgotten, after, limit)
}

// UnmarkForgotten removes a stream from the results of Store.Forgotten.
func (b *Batch) UnmarkForgotten(id event.StreamKey) {
	b.delete(appendKey(b.key[:0], kindForgotten, id))
}

// purgePauseFactor is the pause after a purge, as a multiple of its duration. A purge can rewrite the whole store. The
// next purge covers all requests from the pause.
const purgePauseFactor = 50

// MaxPurgePause limits that pause. Only tests change it, before they open a store: on a busy machine, a purge of one
// second would otherwise delay the next one beyond their deadlines.
var MaxPurgePause = time.Hour

// Purge removes all values that have been replaced or deleted so far from the store's files, in the background. That
// begins within MaxPurgePause. Close cancels it, so call Purge again after opening a store.
func (s *Store) Purge() {
	if s.purgeRequests == nil {
		s.purgeRequests = make(chan struct{}, 1)
		s.purging.Go(func() { s.runPurges(s.fs.open) })
	}

	select {
	case s.purgeRequests <- struct{}{}:
	default: // a request is waiting already
	}
}

// runPurges carries out the requests of Purge until ctx ends.
func (s *Store) runPurges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.purgeRequests:
		}

		began := time.Now()
		for attempt := 0; !s.compactAll(ctx); attempt++ {
			if backoff.Wait(ctx, time.Second, MaxPurgePause, attempt) != nil {
				return
			}
		}

		if backoff.Sleep(ctx, min(purgePauseFactor*time.Since(began), MaxPurgePause)) != nil {
			return
		}
	}
}

// compactAll flushes the store and merges all its levels, which keeps only the latest value of each key. It reports
// whether that has succeeded.
func (s *Store) compactAll(ctx context.Context) bool {
	const parallelize = false

	// The permanent IDs have no personal data, and can be most of the store.
	err := errors.Join(
		s.db.Compact(ctx, []byte{0}, []byte{kindPermanent}, parallelize),
		s.db.Compact(ctx, []byte{kindUnwritten + 1}, []byte{0xff}, parallelize),
	)
	if err != nil && ctx.Err() == nil {
		s.opts.Logger.Errorf("cannot remove erased personal data from the files in %s; trying again: %v", s.dir, err)
	}

	return err == nil
}
