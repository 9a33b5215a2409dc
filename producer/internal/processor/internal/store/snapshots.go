package store

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/cqrsflow/cqrsflow/event"
)

// SnapshotLoader builds a store from the records of the snapshots topic. Afterwards, the store catches up with the log
// like any other store.
//
// The entries of streams are collected in memory up to a limit. Each such group, called a run, is sorted and written to
// separate tables. Pebble looks for an entry in the latest tables first, so the runs do not have to be merged here.
// Runs often do not even overlap, because the first snapshot round after a long log writes the streams in sorted order.
type SnapshotLoader struct {
	store *Store
	// streams sorts heads and snapshots.
	streams    *sorter
	tables     *tableWriter
	key, value []byte // reusable buffers
	remove     func() // removes the temporary files
	// slots contains the slots of the window that have a temporary file, each with its rank in the topic. savedPages is
	// the next rank.
	slots      map[int]int
	savedPages int
	// pageFile is a temporary file with the commands of all permanentPages, and pageFileBytes is its size.
	pageFile       *os.File
	pageFileBytes  int64
	permanentPages []savedPage
}

// savedPage is a PermanentPage in SnapshotLoader.pageFile.
type savedPage struct {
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

	s.filter = &filter{}
	// The sorter gets the largest possible limit, because SnapshotLoader.add empties it before it needs files.
	return &SnapshotLoader{
		store:    s,
		remove:   remove,
		pageFile: pageFile,
		tables:   &tableWriter{store: s, dir: dir},
		streams:  newSorter(dir, math.MaxInt32),
		slots:    map[int]int{},
	}, nil
}

// Close removes the temporary files.
func (l *SnapshotLoader) Close() error {
	err := errors.Join(l.tables.close(), l.pageFile.Close())
	l.streams.close()
	l.remove()
	return err
}

// Add adds a stream's state. If inline is true, the state is stored in the head, and otherwise as a snapshot. A later
// state of the same stream replaces an earlier state.
func (l *SnapshotLoader) Add(id event.StreamKey, head Head, state []byte, inline bool) error {
	if l.store.Indexes != nil && l.store.Indexes(id) {
		l.key = appendKey(l.key[:0], kindUnindexed, id)
		if err := l.add(nil); err != nil {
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
		if err := l.add(snapshot); err != nil {
			return err
		}
	}

	l.key = appendKey(l.key[:0], kindHead, id)
	l.value = head.append(l.value[:0])
	return l.add(l.value)
}

// SavePage keeps the commands of a page for AddPages. They cannot be added yet, because only the marker at the end of
// the topic determines which slots are needed, and in which epochs. The first page of a slot replaces the slot's
// earlier pages, so that the temporary files are not larger than the compacted topic.
func (l *SnapshotLoader) SavePage(slot int, isFirst bool, commands []byte) error {
	mode := os.O_APPEND
	if isFirst {
		mode = os.O_TRUNC
	}

	file, err := os.OpenFile(l.slotPath(slot), os.O_CREATE|os.O_WRONLY|mode, 0o600)
	if err != nil {
		return err
	}

	l.slots[slot] = l.savedPages
	l.savedPages++
	_, err = file.Write(commands)
	return errors.Join(err, file.Close())
}

func (l *SnapshotLoader) slotPath(slot int) string {
	return filepath.Join(l.tables.dir, "slot-"+strconv.Itoa(slot))
}

// SavePermanentPage keeps the commands of a PermanentPage for AddPermanentPages.
func (l *SnapshotLoader) SavePermanentPage(first int64, commands []byte) error {
	l.permanentPages = append(l.permanentPages, savedPage{first: first, start: l.pageFileBytes, bytes: len(commands)})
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

// AddPages adds the pages of the given slots to the deduplication window. epochs contains the epoch of each slot, which
// must have been saved. AddPages reports false if a page is damaged.
//
// It sorts one epoch at a time, and deletes each file that it has read, so that the disk does not have to hold the
// window twice.
func (l *SnapshotLoader) AddPages(ctx context.Context, epochs map[int]int64) (intact bool, err error) {
	slotsOf := map[int64][]int{}
	for slot := range l.slots {
		if epoch, isNeeded := epochs[slot]; isNeeded {
			slotsOf[epoch] = append(slotsOf[epoch], slot)
		} else if err := os.Remove(l.slotPath(slot)); err != nil {
			return false, err
		}
	}

	for _, epoch := range slices.Sorted(maps.Keys(slotsOf)) {
		if intact, err := l.addEpoch(ctx, epoch, slotsOf[epoch]); err != nil || !intact {
			return false, err
		}
	}

	return true, nil
}

// addEpoch implements AddPages for one epoch.
func (l *SnapshotLoader) addEpoch(ctx context.Context, epoch int64, slots []int) (intact bool, err error) {
	// The keys are hashes, so separate runs would all overlap, and a lookup would have to search each of them.
	entries := newSorter(l.tables.dir, streamSortBytes)
	defer entries.close()

	// A later entry replaces an earlier one with the same key.
	slices.SortFunc(slots, func(a, b int) int { return cmp.Compare(l.slots[a], l.slots[b]) })
	for _, slot := range slots {
		commands, err := os.ReadFile(l.slotPath(slot))
		if err := cmp.Or(err, os.Remove(l.slotPath(slot)), ctx.Err()); err != nil {
			return false, err
		}

		for len(commands) > 0 {
			key, value, rest, ok := cutPageEntry(commands)
			if !ok {
				return false, nil
			}

			commands = rest
			l.store.filter.add(key, epoch)
			l.key = appendAcceptedKey(l.key[:0], epoch, key)
			if err := entries.add(l.key, value); err != nil {
				return false, err
			}
		}
	}

	return true, writeLatest(ctx, entries, l.tables)
}

// add adds an entry of a stream with the key l.key. If the sorter is full, its entries are first written to tables.
func (l *SnapshotLoader) add(value []byte) error {
	if len(l.streams.buf) >= streamSortBytes {
		if err := l.flush(); err != nil {
			return err
		}
	}

	return l.streams.add(l.key, value)
}

// flush writes the entries of the streams to tables, and empties their sorter.
func (l *SnapshotLoader) flush() error {
	err := l.streams.eachLatest(func(key, value []byte) error { return l.tables.Set(key, value, nil) })
	l.streams.reset()
	return errors.Join(err, l.tables.cut())
}

// Load replaces the contents of the store. It also sets the Unverified note, and stores the marker of the snapshot
// round in the LastRound note.
func (l *SnapshotLoader) Load(ctx context.Context, cp Checkpoint, marker []byte) error {
	err := errors.Join(
		l.flush(),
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
