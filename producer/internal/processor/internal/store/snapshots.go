package store

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"os"
	"slices"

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
	// pageFile is a temporary file with the commands of all saved pages, and pageFileBytes is its size.
	pageFile              *os.File
	pageFileBytes         int64
	pages, permanentPages []savedPage
}

// PageID identifies the contents of a page in the snapshots topic.
type PageID struct {
	Number   int
	Checksum uint32
}

// savedPage is a page in SnapshotLoader.pageFile.
type savedPage struct {
	// id is set for a page of the window, and first for a permanent page.
	id    PageID
	first int64
	// start and bytes locate the page in the file.
	start int64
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
	l.pages = append(l.pages, savedPage{id: id, start: l.pageFileBytes, bytes: len(commands)})
	return l.writePage(commands)
}

// SavePermanentPage keeps the commands of a PermanentPage for AddPermanentPages.
func (l *SnapshotLoader) SavePermanentPage(first int64, commands []byte) error {
	l.permanentPages = append(l.permanentPages, savedPage{first: first, start: l.pageFileBytes, bytes: len(commands)})
	return l.writePage(commands)
}

func (l *SnapshotLoader) writePage(commands []byte) error {
	l.pageFileBytes += int64(len(commands))
	_, err := l.pageFile.Write(commands)
	return err
}

func (l *SnapshotLoader) readPage(saved savedPage) ([]byte, error) {
	commands := make([]byte, saved.bytes)
	_, err := l.pageFile.ReadAt(commands, saved.start)
	return commands, err
}

// AddPermanentPages adds the permanent entries that a marker summarizes. It reports false if the saved pages do not
// have exactly these entries.
func (l *SnapshotLoader) AddPermanentPages(ctx context.Context, want PermanentSummary) (intact bool, err error) {
	// The keys are hashes, so separate runs would all overlap, and a lookup would have to search each of them.
	entries := newSorter(l.tables.dir, streamSortBytes)
	defer entries.close()

	slices.SortFunc(l.permanentPages, func(a, b savedPage) int { return cmp.Compare(a.first, b.first) })
	var got PermanentSummary
	for _, saved := range l.permanentPages {
		commands, err := l.readPage(saved)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return false, err
		}

		for number := saved.first; len(commands) > 0 && number < want.Count; number++ {
			key, value, rest, ok := cutPageEntry(commands)
			if !ok || number > got.Count {
				return false, nil
			}

			commands = rest
			if number < got.Count { // An earlier page has this entry, too.
				continue
			}

			got.add(key)
			l.key = appendKey(l.key[:0], kindPermanent, key[:])
			if err := entries.add(l.key, value); err != nil {
				return false, err
			}
		}
	}

	if got != want {
		return false, nil
	}

	return true, writeLatest(ctx, entries, l.tables)
}

// AddPages adds the given pages to the deduplication window, each in the given epoch. It reports false if one of these
// pages was not saved, or is damaged.
func (l *SnapshotLoader) AddPages(epochs map[PageID]int64) (intact bool, err error) {
	missing := maps.Clone(epochs)
	for _, saved := range l.pages {
		epoch, isNeeded := missing[saved.id]
		if !isNeeded {
			continue
		}

		page := Page{Epoch: epoch}
		if page.Commands, err = l.readPage(saved); err != nil {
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
	for commands := page.Commands; len(commands) > 0; {
		key, value, rest, ok := cutPageEntry(commands)
		if !ok {
			return false, nil
		}

		l.key = appendAcceptedKey(l.key[:0], page.Epoch, key)
		l.store.filter.add(key, page.Epoch)
		if err := l.add(l.accepted, acceptedSortBytes, value); err != nil {
			return true, err
		}

		commands = rest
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
