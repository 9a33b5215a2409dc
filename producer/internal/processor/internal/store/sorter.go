package store

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
)

// sorter sorts entries by their keys: in memory up to a limit, and beyond that in temporary files, which are merged at
// the end (external merge sort; Knuth, The Art of Computer Programming, volume 3, section 5.4). Entries with the same
// key keep their order. It must be used by one goroutine at a time, and closed.
type sorter struct {
	// dir is the directory of the temporary files.
	dir string
	// limit is the size of a run, in bytes. A run is a group of entries that are sorted in memory together.
	limit int
	// buf holds the entries of the current run, and index holds the position of each entry in buf.
	buf   []byte
	index []sortedEntry
	// common is the length of the prefix that all keys of the run share.
	common int
	// runs are the sorted runs on disk.
	runs []*os.File
}

// sorters keeps the buffers of closed sorters for the next ones.
var sorters = sync.Pool{New: func() any { return new(sorter) }}

// newSorter returns a sorter with temporary files in dir and runs of about limit bytes.
func newSorter(dir string, limit int) *sorter {
	s := sorters.Get().(*sorter)
	s.dir = dir
	s.limit = limit
	return s
}

// sortedEntry is the position of an entry in the buffer. prefix holds the first 8 bytes after the keys' common prefix.
// Most comparisons need only these bytes. That saves time, because the rest of the key is rarely in the CPU cache.
type sortedEntry struct {
	prefix uint64
	offset uint32
}

// entryHeader is the size of an entry's lengths: two bytes for the key, four for the value.
const entryHeader = 2 + 4

// entryAt returns the entry at the beginning of b, and its size.
func entryAt(b []byte) (key, value []byte, size int) {
	keyLen := int(binary.LittleEndian.Uint16(b))
	valueLen := int(binary.LittleEndian.Uint32(b[2:]))
	size = entryHeader + keyLen + valueLen
	return b[entryHeader : entryHeader+keyLen], b[entryHeader+keyLen : size], size
}

// add copies an entry. The key has at most 65,535 bytes.
func (s *sorter) add(key, value []byte) error {
	size := entryHeader + len(key) + len(value)
	if len(s.index) > 0 && len(s.buf)+size > s.limit {
		if err := s.spill(); err != nil {
			return err
		}
	}

	if len(s.index) == 0 {
		s.common = len(key)
	} else {
		first, _, _ := entryAt(s.buf)
		s.common = min(s.common, len(key))
		for !bytes.Equal(first[:s.common], key[:s.common]) {
			s.common--
		}
	}

	s.index = append(s.index, sortedEntry{offset: uint32(len(s.buf))})
	s.buf = binary.LittleEndian.AppendUint16(s.buf, uint16(len(key)))
	s.buf = binary.LittleEndian.AppendUint32(s.buf, uint32(len(value)))
	s.buf = append(append(s.buf, key...), value...)
	return nil
}

// sort sorts the positions of the entries in memory by key. The entries themselves do not move.
func (s *sorter) sort() {
	for i := range s.index {
		e := &s.index[i]
		key, _, _ := entryAt(s.buf[e.offset:])
		var first [8]byte
		copy(first[:], key[s.common:])
		e.prefix = binary.BigEndian.Uint64(first[:])
	}

	slices.SortFunc(s.index, func(a, b sortedEntry) int {
		if a.prefix != b.prefix {
			if a.prefix < b.prefix {
				return -1
			}

			return 1
		}

		keyA, _, _ := entryAt(s.buf[a.offset:])
		keyB, _, _ := entryAt(s.buf[b.offset:])
		if c := bytes.Compare(keyA, keyB); c != 0 {
			return c
		}

		return int(int64(a.offset) - int64(b.offset)) // equal keys keep their order
	})
}

const (
	// runBlock is the size of the blocks in which runs are written and read. Merging keeps one block of each run in
	// memory.
	runBlock = 64 << 10
	// maxRuns limits the number of runs, because each run needs an open file. At this limit, the runs are merged into a
	// single run.
	maxRuns = 128
)

// spill writes the entries in memory to a run.
func (s *sorter) spill() error {
	s.sort()
	err := s.writeRun(func(write func(entry []byte) error) error {
		for _, e := range s.index {
			_, _, size := entryAt(s.buf[e.offset:])
			if err := write(s.buf[e.offset : int(e.offset)+size]); err != nil {
				return err
			}
		}

		return nil
	})
	s.buf = s.buf[:0]
	s.index = s.index[:0]
	if err != nil || len(s.runs) < maxRuns {
		return err
	}

	runs := s.runs
	s.runs = nil
	defer closeAll(runs)
	return s.writeRun(func(write func([]byte) error) error {
		return merge(sourcesOf(runs), func(src *source) error { return write(src.buf) })
	})
}

// writeRun adds a run with the entries that writeAll writes. The run's file is unlinked at once, so that a crash leaves
// no file behind.
func (s *sorter) writeRun(writeAll func(write func(entry []byte) error) error) error {
	file, err := os.CreateTemp(s.dir, "run-")
	if err != nil {
		return fmt.Errorf("sort: %w", err)
	}

	s.runs = append(s.runs, file)
	if err := fillRun(file, writeAll); err != nil {
		return fmt.Errorf("sort: %w", err)
	}

	return nil
}

// fillRun unlinks the file, lets writeAll write the entries to the file, and rewinds it for reading.
func fillRun(file *os.File, writeAll func(write func(entry []byte) error) error) error {
	if err := os.Remove(file.Name()); err != nil {
		return err
	}

	w := bufio.NewWriterSize(file, runBlock)
	err := writeAll(func(entry []byte) error {
		_, err := w.Write(entry)
		return err
	})
	if err != nil {
		return err
	}

	if err := w.Flush(); err != nil {
		return err
	}

	_, err = file.Seek(0, io.SeekStart)
	return err
}

// each calls f with all entries in the order of their keys. f must not retain them. Nothing can be added afterwards.
func (s *sorter) each(f func(key, value []byte) error) error {
	s.sort()
	next := 0
	rest := &source{order: len(s.runs), next: func(*source) ([]byte, error) {
		if next == len(s.index) {
			return nil, io.EOF
		}

		next++
		return s.buf[s.index[next-1].offset:], nil
	}}
	return merge(append(sourcesOf(s.runs), rest), func(src *source) error { return f(src.key, src.value) })
}

// eachLatest calls f with the last entry of each key, in the order of the keys. f must not retain it.
func (s *sorter) eachLatest(f func(key, value []byte) error) error {
	var key, value []byte
	err := s.each(func(k, v []byte) error {
		if len(key) > 0 && !bytes.Equal(k, key) {
			if err := f(key, value); err != nil {
				return err
			}
		}

		key = append(key[:0], k...)
		value = append(value[:0], v...)
		return nil
	})
	if err != nil || len(key) == 0 {
		return err
	}

	return f(key, value)
}

// sourcesOf returns a source that reads each of the runs.
func sourcesOf(runs []*os.File) []*source {
	var sources []*source
	for i, run := range runs {
		r := bufio.NewReaderSize(run, runBlock)
		sources = append(sources, &source{
			order: i,
			next:  func(src *source) ([]byte, error) { return readEntry(r, src.buf) },
		})
	}

	return sources
}

// merge visits the entries of all sources in the order of their keys. For each entry, it calls visit with the source
// that is positioned at that entry.
func merge(sources []*source, visit func(*source) error) error {
	var heap []*source
	for _, src := range sources {
		more, err := src.advance()
		if err != nil {
			return err
		}

		if more {
			heap = append(heap, src)
		}
	}

	slices.SortFunc(heap, (*source).compare) // a sorted slice is a heap
	for len(heap) > 0 {
		src := heap[0]
		if err := visit(src); err != nil {
			return err
		}

		more, err := src.advance()
		if err != nil {
			return err
		}

		if !more {
			heap[0] = heap[len(heap)-1]
			heap = heap[:len(heap)-1]
		}

		siftDown(heap)
	}

	return nil
}

// readEntry reads an entry into buf, which it grows as needed.
func readEntry(r io.Reader, buf []byte) ([]byte, error) {
	buf = slices.Grow(buf[:0], entryHeader)[:entryHeader]
	if _, err := io.ReadFull(r, buf); err != nil {
		return nil, err
	}

	size := entryHeader + int(binary.LittleEndian.Uint16(buf)) + int(binary.LittleEndian.Uint32(buf[2:]))
	buf = slices.Grow(buf, size)[:size]
	_, err := io.ReadFull(r, buf[entryHeader:])
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}

	return buf, err
}

// source is a sorted run that is being merged.
type source struct {
	// next returns the bytes that begin with the next entry, or io.EOF.
	next func(*source) ([]byte, error)
	// order is the run's number. Earlier runs have earlier entries.
	order int
	// buf begins with the current entry. key and value point into buf.
	buf        []byte
	key, value []byte
}

// advance moves to the next entry. It reports false if there is none.
func (s *source) advance() (bool, error) {
	b, err := s.next(s)
	if errors.Is(err, io.EOF) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("merge sorted runs: %w", err)
	}

	s.buf = b
	s.key, s.value, _ = entryAt(b)
	return true, nil
}

// compare orders sources by their current keys. If the keys are equal, the earlier run comes first.
func (s *source) compare(other *source) int {
	if c := bytes.Compare(s.key, other.key); c != 0 {
		return c
	}

	return s.order - other.order
}

// siftDown moves the first element of a heap to its place.
func siftDown(heap []*source) {
	for i := 0; ; {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(heap); child++ {
			if heap[child].compare(heap[least]) < 0 {
				least = child
			}
		}

		if least == i {
			return
		}

		heap[i], heap[least] = heap[least], heap[i]
		i = least
	}
}

// reset drops all entries, and removes the temporary files.
func (s *sorter) reset() {
	closeAll(s.runs)
	s.buf = s.buf[:0]
	s.index = s.index[:0]
	s.runs = nil
}

// close resets the sorter and returns it to the pool. It must not be used afterwards.
func (s *sorter) close() {
	s.reset()
	sorters.Put(s)
}

func closeAll(runs []*os.File) {
	for _, f := range runs {
		_ = f.Close() // the file is temporary, and is not read again
	}
}
