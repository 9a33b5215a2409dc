package store

import (
	"encoding/binary"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// A command with a permanent ID that has appended events is remembered forever. Its entry follows from its events
// alone, so all stores of a partition have the same entries, and number them in the same order. The entries need no
// memory, because they are not in the filter. They have no digest, which could confirm a guess of erased data.
//
// The store also keeps new entries in that order, as pages, until the snapshots topic has them.

// PermanentSummary identifies the permanent entries up to some point of the log.
type PermanentSummary struct{ Count, Checksum int64 }

func (s *PermanentSummary) add(key CommandKey) {
	s.Count++
	s.Checksum += int64(binary.BigEndian.Uint64(key[:]))
}

// PermanentPage contains the entries with the numbers in [First, End). Commands has the encoding of Page.Commands.
type PermanentPage struct {
	First, End int64
	Commands   []byte
}

// unwrittenPageBytes is the approximate limit for the pages in the store. Several of them form a page in the topic.
const unwrittenPageBytes = 32 << 10

// permanentWriter encodes the permanent entries of a Batch or a Loader.
type permanentWriter struct {
	// set stores a copy of an entry of the store.
	set        func(key, value []byte) error
	page       PermanentPage
	key, value []byte // reusable buffers
}

// add adds the next command of the log, and updates the summary.
func (w *permanentWriter) add(summary *PermanentSummary, key CommandKey, accepted *Accepted) error {
	// No command has the offset -1. The real offset could belong to another command after a loss.
	entry := Accepted{Offset: -1, Version: accepted.Version, Types: accepted.Types, Steps: accepted.Steps}
	w.value = entry.append(w.value[:0])
	w.key = appendKey(w.key[:0], kindPermanent, key[:])
	if err := w.set(w.key, w.value); err != nil {
		return err
	}

	if len(w.page.Commands) == 0 {
		w.page.First = summary.Count
	}

	summary.add(key)
	w.page.End = summary.Count
	w.page.Commands = appendPageEntry(w.page.Commands, key, w.value)
	if len(w.page.Commands) < unwrittenPageBytes {
		return nil
	}

	return w.flush()
}

// flush stores the current page, unless it is empty.
func (w *permanentWriter) flush() error {
	if len(w.page.Commands) == 0 {
		return nil
	}

	w.value = binary.BigEndian.AppendUint64(w.value[:0], uint64(w.page.First))
	w.value = append(w.value, w.page.Commands...)
	w.page.Commands = w.page.Commands[:0]
	return w.set(unwrittenKey(w.page.End), w.value)
}

func unwrittenKey(end int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{kindUnwritten}, uint64(end))
}

// RememberPermanently adds a permanent entry. Call it in the order of the log.
func (b *Batch) RememberPermanently(key CommandKey, accepted *Accepted) {
	if b.permanent.set == nil {
		b.permanent.set = func(key, value []byte) error { return b.batch.Set(key, value, nil) }
	}

	b.keepFirstError(b.permanent.add(&b.Checkpoint.Permanent, key, accepted))
}

// RememberPermanently adds a permanent entry. Call it in the order of the log.
func (l *Loader) RememberPermanently(key CommandKey, accepted *Accepted) error {
	return l.permanentWriter.add(&l.Checkpoint.Permanent, key, accepted)
}

// Permanent looks up a permanent entry. Call it within WithRandomReads.
func (s *Store) Permanent(key CommandKey) (accepted Accepted, ok bool, err error) {
	s.buf = appendKey(s.buf[:0], kindPermanent, key[:])
	if !s.permanent.SeekPrefixGE(s.buf) {
		return accepted, false, s.permanent.Error()
	}

	value, err := s.permanent.ValueAndErr()
	if err != nil {
		return accepted, false, err
	}

	accepted, err = parseAccepted(value)
	return accepted, err == nil, err
}

// UnwrittenPage returns the first entries before the number end that the snapshots topic may lack. The page is empty if
// there are none. maxBytes is as for FillPage.
func (s *Store) UnwrittenPage(end int64, maxBytes int) (page PermanentPage, err error) {
	isDamaged := false
	err = s.scan(unwrittenKey(0), unwrittenKey(end+1), func(key, value []byte) bool {
		if isDamaged = len(value) < numberLen; isDamaged {
			return false
		}

		// An interrupted load can leave pages that overlap.
		first := int64(binary.BigEndian.Uint64(value))
		if len(page.Commands) == 0 {
			page.First = first
		} else if first != page.End || len(page.Commands)+len(value) > limitPage(maxBytes) {
			return false
		}

		page.End = int64(binary.BigEndian.Uint64(key[1:]))
		page.Commands = append(page.Commands, value[numberLen:]...)
		return true
	})
	if isDamaged {
		return page, fmt.Errorf("%w: a local page of permanent IDs", event.ErrUndecodable)
	}

	return page, err
}

// MarkWritten records that the snapshots topic has the permanent entries before the number end.
func (b *Batch) MarkWritten(end int64) {
	if end > 0 {
		b.keepFirstError(b.batch.DeleteRange(unwrittenKey(0), unwrittenKey(end+1), nil))
	}
}
