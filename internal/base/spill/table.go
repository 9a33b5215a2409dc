package spill

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math"
	"slices"
	"sort"
)

const (
	entryBytes = 32
	// windowEntries is the number of entries that a lookup reads at a time.
	windowEntries = 128
	bufferBytes   = 256 << 10
)

type hash [2]uint64

func (h hash) compare(other hash) int { return slices.Compare(h[:], other[:]) }

type entry struct {
	key   hash
	value Value
}

func (e entry) appendTo(data []byte) []byte {
	for _, word := range [...]uint64{e.key[0], e.key[1], uint64(e.value[0]), uint64(e.value[1])} {
		data = binary.NativeEndian.AppendUint64(data, word)
	}

	return data
}

func parseEntry(data []byte) entry {
	word := func(i int) uint64 { return binary.NativeEndian.Uint64(data[8*i:]) }
	return entry{key: hash{word(0), word(1)}, value: Value{int64(word(2)), int64(word(3))}}
}

// table is a file of entries in the order of their keys. It never changes.
type table struct {
	file    *File
	entries int64
	window  [windowEntries * entryBytes]byte
}

// writeTable returns a table with the entries that fill adds, which must be in order.
func writeTable(fill func(add func(entry)) error) (*table, error) {
	file, err := NewFile("cqrsflow-map-*")
	if err != nil {
		return nil, err
	}

	t := &table{file: file}
	out := bufio.NewWriterSize(file, bufferBytes)
	fillErr := fill(func(e entry) {
		_, _ = out.Write(e.appendTo(out.AvailableBuffer())) // Flush returns the error.
		t.entries++
	})
	if err := errors.Join(fillErr, out.Flush()); err != nil {
		file.Discard()
		return nil, err
	}

	return t, nil
}

func tableOf(values map[hash]Value) (*table, error) {
	keys := slices.AppendSeq(make([]hash, 0, len(values)), maps.Keys(values))
	slices.SortFunc(keys, hash.compare)
	return writeTable(func(add func(entry)) error {
		for _, key := range keys {
			add(entry{key, values[key]})
		}

		return nil
	})
}

// mergeTables returns a table with the keys of both tables. A common key gets the newer value.
func mergeTables(olderTable, newerTable *table) (*table, error) {
	return writeTable(func(add func(entry)) error {
		older := newCursor(olderTable)
		newer := newCursor(newerTable)
		for ; newer.isValid; newer.advance() {
			for ; older.isValid && older.key.compare(newer.key) <= 0; older.advance() {
				if older.key != newer.key {
					add(older.entry)
				}
			}

			add(newer.entry)
		}

		for ; older.isValid; older.advance() {
			add(older.entry)
		}

		return cmp.Or(older.err, newer.err)
	})
}

// find is an interpolation search. Hashes are evenly distributed, so it needs about three reads, and no index.
func (t *table) find(key hash) (_ Value, found bool, _ error) {
	// The key can only be among the entries [low, high), whose first words are between lowWord and highWord.
	low, high := int64(0), t.entries
	lowWord, highWord := uint64(0), uint64(math.MaxUint64)
	at := func(i int64) entry { return parseEntry(t.window[i*entryBytes:]) }
	for low < high {
		fraction := float64(key[0]-lowWord) / (float64(highWord-lowWord) + 1)
		expected := low + int64(fraction*float64(high-low))
		start := max(low, expected-windowEntries/2)
		count := min(windowEntries, high-start)
		if _, err := t.file.ReadAt(t.window[:count*entryBytes], start*entryBytes); err != nil {
			return Value{}, false, err
		}

		switch first, last := at(0).key, at(count-1).key; {
		case key.compare(first) < 0:
			high, highWord = start, first[0]
		case key.compare(last) > 0:
			low, lowWord = start+count, last[0]
		default:
			i, found := sort.Find(int(count), func(i int) int { return key.compare(at(int64(i)).key) })
			if !found {
				return Value{}, false, nil
			}

			return at(int64(i)).value, true, nil
		}
	}

	return Value{}, false, nil
}

// cursor reads the entries of a table in order. isValid is false after the last entry, and after an error.
type cursor struct {
	entry
	isValid bool
	err     error

	in   *bufio.Reader
	data [entryBytes]byte
}

func newCursor(t *table) *cursor {
	c := &cursor{in: bufio.NewReaderSize(io.NewSectionReader(t.file, 0, t.entries*entryBytes), bufferBytes)}
	c.advance()
	return c
}

func (c *cursor) advance() {
	_, err := io.ReadFull(c.in, c.data[:])
	c.entry = parseEntry(c.data[:])
	c.isValid = err == nil
	if !errors.Is(err, io.EOF) {
		c.err = err
	}
}
