package store

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math"
	"os"

	"github.com/cqrsflow/cqrsflow/event"
)

// SnapshotLoader builds a store from the records of the snapshots topic. Afterwards, the store catches up with the log
// like any other store.
//
// Entries are collected in memory up to a limit. Each such group, called a run, is sorted and written to separate
// tables. Pebble looks for an entry in the latest tables first, so the runs do not have to be merged here. Runs often
// do not even overlap, because the first snapshot round after a long log writes the streams in sorted order.
type SnapshotLoader struct {
	store *Store
	// streams sorts heads and snapshots. accepted sorts the accepted commands.
	streams, accepted *sorter
	tables            *tableWriter
	key, value        []byte // reusable buffers
	remove            func() // removes the temporary files
	// pageFile is a temporary file with the commands of the pages, in the order of pages.
	pageFile *os.File
	pages    []savedPage
}

// PageID identifies the contents of a page in the snapshots topic.
type PageID struct {
	Number   int
	Checksum uint32
}

// savedPage is a page in SnapshotLoader.pageFile.
type savedPage struct {
	id    PageID
	bytes int
}

// NewSnapshotLoader returns a loader that must be closed.
func (s *Store) NewSnapshotLoader() (*SnapshotLoader, error) {
	dir, remove, err := s.workspace()
	if err != nil {
		return nil, err
	}

	pageFile, err := os.CreateTemp(dir, "pages")
	if err != nil {
		remove()
		return nil, err
	}

	s.filter = newFilter(s.window.Count)
	// The sorters get the largest possible limit, because SnapshotLoader.add empties them before they need files.
	return &SnapshotLoader{
		store:    s,
		remove:   remove,
		pageFile: pageFile,
		tables:   &tableWriter{store: s, dir: dir},
		streams:  newSorter(dir, math.MaxInt32),
		accepted: newSorter(dir, math.MaxInt32),
	}, nil
}

// Close removes the temporary files.
func (l *SnapshotLoader) Close() error {
	err := errors.Join(l.tables.close(), l.pageFile.Close())
	l.streams.close()
	l.accepted.close()
	l.remove()
	return err
}

// Add adds a stream's state. If inline is true, the state is stored in the head, and otherwise as a snapshot. A later
// state of the same stream replaces an earlier state.
func (l *SnapshotLoader) Add(id event.StreamKey, head Head, state []byte, inline bool) error {
	if l.store.Indexes != nil && l.store.Indexes(id) {
		l.key = appendKey(l.key[:0], kindUnindexed, id)
		if err := l.add(l.streams, streamSortBytes, nil); err != nil {
			return err
		}
	}

	head.Snapshot = head.Version
	snapshot := state
	if inline {
		snapshot = nil
		head.Inline = state
		if state == nil {
			head.Inline = []byte{} // nil would mean that the state is not inline
		}
	}

	// An earlier state may have been too large for the head. Nothing reads its snapshot any more, but erased personal
	// data must not stay there, so an empty snapshot replaces it.
	if !inline || l.store.Personal {
		l.key = appendKey(l.key[:0], kindSnapshot, id)
		if err := l.add(l.streams, streamSortBytes, snapshot); err != nil {
			return err
		}
	}

	l.key = appendKey(l.key[:0], kindHead, id)
	l.value = head.append(l.value[:0])
	return l.add(l.streams, streamSortBytes, l.value)
}

// SavePage keeps the commands of a page for AddPages. They cannot be added yet, because only the marker at the end of
// the topic determines which pages are needed, and in which epochs.
func (l *SnapshotLoader) SavePage(id PageID, commands []byte) error {
	l.pages = append(l.pages, savedPage{id: id, bytes: len(commands)})
	_, err := l.pageFile.Write(commands)
	return err
}

// AddPages adds the given pages to the deduplication window, each in the given epoch. It reports false if one of these
// pages was not saved, or is damaged.
func (l *SnapshotLoader) AddPages(epochs map[PageID]int64) (intact bool, err error) {
	missing := maps.Clone(epochs)
	var end int64
	for _, saved := range l.pages {
		start := end
		end += int64(saved.bytes)
		epoch, isNeeded := missing[saved.id]
		if !isNeeded {
			continue
		}

		page := Page{Epoch: epoch, Commands: make([]byte, saved.bytes)}
		if _, err := l.pageFile.ReadAt(page.Commands, start); err != nil {
			return false, err
		}

		if intact, err := l.addPage(page); err != nil || !intact {
			return false, err
		}

		delete(missing, saved.id)
	}

	return len(missing) == 0, nil
}

// addPage implements AddPages for one page.
func (l *SnapshotLoader) addPage(page Page) (intact bool, err error) {
	// Each entry of a page consists of a CommandKey, the length of the value as a varint, and the value.
	const keyLen = len(CommandKey{})
	for rest := page.Commands; len(rest) > 0; {
		if len(rest) < keyLen {
			return false, nil
		}

		valueLen, varintLen := binary.Uvarint(rest[keyLen:])
		if varintLen <= 0 || valueLen > uint64(len(rest)-keyLen-varintLen) {
			return false, nil
		}

		l.key = appendAcceptedKey(l.key[:0], page.Epoch, CommandKey(rest))
		l.store.filter.add(CommandKey(rest), page.Epoch)
		value := rest[keyLen+varintLen:][:valueLen]
		if err := l.add(l.accepted, acceptedSortBytes, value); err != nil {
			return true, err
		}

		rest = rest[keyLen+varintLen+len(value):]
	}

	return true, nil
}

// add adds an entry with the key l.key. If the sorter already holds maxBytes, its entries are first written to tables.
func (l *SnapshotLoader) add(entries *sorter, maxBytes int, value []byte) error {
	if len(entries.buf) >= maxBytes {
		if err := l.flush(entries); err != nil {
			return err
		}
	}

	return entries.add(l.key, value)
}

// flush writes the entries of a sorter to tables, and empties the sorter.
func (l *SnapshotLoader) flush(s *sorter) error {
	err := s.eachLatest(func(key, value []byte) error { return l.tables.Set(key, value, nil) })
	s.reset()
	return errors.Join(err, l.tables.cut())
}

// Load replaces the contents of the store. It also sets the Unverified note, and stores the marker of the snapshot
// round in the LastRound note.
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
	if err := l.tables.Set([]byte{kindCheckpoint}, cp.append(nil), nil); err != nil {
		return err
	}

	const replaceContents = true
	if err := l.tables.ingest(ctx, replaceContents); err != nil {
		return err
	}

	return expire(l.store.db, cp.Epoch)
}
