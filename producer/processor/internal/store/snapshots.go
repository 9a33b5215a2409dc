package store

import (
	"context"
	"encoding/binary"
	"errors"
	"math"

	"github.com/cqrsflow/cqrsflow/event"
)

// SnapshotLoader builds a store from the records of the snapshots topic. The store then continues like any other that
// is behind the log.
//
// Entries are sorted in memory, and each run is written to separate tables. Pebble looks for an entry in the latest
// tables first, so the runs do not have to be merged here. The first snapshot round after a long log is already sorted
// anyway.
type SnapshotLoader struct {
	store *Store
	// streams sorts heads and snapshots. accepted sorts the accepted commands.
	streams, accepted *sorter
	tables            *tableWriter
	key, value        []byte
	remove            func()
}

// NewSnapshotLoader returns a loader that must be closed.
func (s *Store) NewSnapshotLoader() (*SnapshotLoader, error) {
	dir, remove, err := s.workspace()
	if err != nil {
		return nil, err
	}

	s.filter = newFilter(s.window.Count)
	return &SnapshotLoader{
		store:    s,
		remove:   remove,
		tables:   &tableWriter{store: s, dir: dir},
		streams:  newSorter(dir, math.MaxInt32),
		accepted: newSorter(dir, math.MaxInt32),
	}, nil
}

// Close removes the temporary files.
func (l *SnapshotLoader) Close() error {
	err := l.tables.close()
	l.streams.close()
	l.accepted.close()
	l.remove()
	return err
}

// Add adds a stream's state, within its head if inline is set. A later state of the same stream replaces an earlier
// state.
func (l *SnapshotLoader) Add(id event.StreamKey, h Head, state []byte, inline bool) error {
	if l.store.Indexes != nil && l.store.Indexes(id) {
		l.key = appendKey(l.key[:0], kUnindexed, id)
		if err := l.add(l.streams, streamSortBytes, nil); err != nil {
			return err
		}
	}

	h.Snapshot = h.Version
	if !inline {
		l.key = appendKey(l.key[:0], kSnapshot, id)
		if err := l.add(l.streams, streamSortBytes, state); err != nil {
			return err
		}
	} else {
		h.Inline = state
		if state == nil {
			h.Inline = []byte{} // nil would mean that the state is not inline
		}
	}

	l.key = appendKey(l.key[:0], kHead, id)
	l.value = h.append(l.value[:0])
	return l.add(l.streams, streamSortBytes, l.value)
}

// AddPage adds a page to the deduplication window. It reports false if the page is damaged.
func (l *SnapshotLoader) AddPage(page Page) (intact bool, err error) {
	const width = len(CommandKey{})
	for rest := page.Commands; len(rest) > 0; {
		if len(rest) < width {
			return false, nil
		}

		size, n := binary.Uvarint(rest[width:])
		if n <= 0 || size > uint64(len(rest)-width-n) {
			return false, nil
		}

		l.key = appendAcceptedKey(l.key[:0], page.Epoch, CommandKey(rest))
		l.store.filter.add(CommandKey(rest), page.Epoch)
		value := rest[width+n:][:size]
		if err := l.add(l.accepted, acceptedSortBytes, value); err != nil {
			return true, err
		}

		rest = rest[width+n+len(value):]
	}

	return true, nil
}

// add adds an entry with the current key. Once the sorter holds limit bytes, its entries are written to tables.
func (l *SnapshotLoader) add(s *sorter, limit int, value []byte) error {
	if len(s.buf) >= limit {
		if err := l.flush(s); err != nil {
			return err
		}
	}

	return s.add(l.key, value)
}

func (l *SnapshotLoader) flush(s *sorter) error {
	err := s.eachLatest(func(key, value []byte) error { return l.tables.Set(key, value, nil) })
	s.reset()
	return errors.Join(err, l.tables.cut())
}

// Load replaces the contents of the store. It also sets the note Unverified, and stores marker as the note LastRound.
func (l *SnapshotLoader) Load(ctx context.Context, cp Checkpoint, marker []byte) error {
	err := errors.Join(
		l.flush(l.streams),
		l.flush(l.accepted),
		l.tables.Set([]byte{byte(LastRound)}, marker, nil),
		l.tables.Set([]byte{byte(Unverified)}, nil, nil),
	)
	if err != nil {
		return err
	}

	// The checkpoint comes last, because a store with a checkpoint counts as complete.
	if err := l.tables.Set([]byte{kCheckpoint}, cp.append(nil), nil); err != nil {
		return err
	}

	const replaceContents = true
	if err := l.tables.ingest(ctx, replaceContents); err != nil {
		return err
	}

	return expire(l.store.db, cp.Epoch)
}
