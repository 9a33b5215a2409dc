package spill

import (
	"fmt"
	"hash/maphash"
	"slices"
)

// MemoryEntries is the number of entries that a Map keeps in memory, where they take about 20 MiB.
// Only tests change it.
var MemoryEntries = 400_000

// sizeRatio is the least ratio between the sizes of two successive tables. With a higher ratio, a lookup reads fewer
// tables, but entries are copied more often.
const sizeRatio = 4

// Value is the value of a key in a Map.
type Value [2]int64

// Map is a map whose memory does not grow with its size. Beyond MemoryEntries, an entry takes 32 bytes in temporary
// files, and twice as much while files are merged. Keys are stored only as hashes of 128 bits.
//
// After a file has failed, the results of Get are wrong. So call Err before you act on them.
//
// The zero value is an empty map. A Map must be closed, and is not safe for concurrent use.
type Map[K comparable] struct {
	recent map[hash]Value
	// tables contains the other entries. A later table is smaller, and has newer values.
	tables []*table
	err    error
}

// seeds are random, so that no input can be made to collide.
var seeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

func hashOf[K comparable](key K) hash {
	return hash{maphash.Comparable(seeds[0], key), maphash.Comparable(seeds[1], key)}
}

// Get returns the value of a key, or the zero value.
func (m *Map[K]) Get(key K) (value Value, found bool) {
	hashed := hashOf(key)
	value, found = m.recent[hashed]
	for _, t := range slices.Backward(m.tables) {
		if found || m.err != nil {
			break
		}

		value, found, m.err = t.find(hashed)
	}

	return value, found
}

// Has reports whether a key has been set.
func (m *Map[K]) Has(key K) bool {
	_, found := m.Get(key)
	return found
}

// Set adds a key, or replaces its value.
func (m *Map[K]) Set(key K, value Value) {
	if m.err != nil {
		return
	}
	if m.recent == nil {
		m.recent = map[hash]Value{}
	}

	m.recent[hashOf(key)] = value
	if len(m.recent) >= MemoryEntries {
		m.err = m.flush()
	}
}

// flush moves the entries from memory into a table, and merges tables of similar sizes.
func (m *Map[K]) flush() error {
	newest, err := tableOf(m.recent)
	if err != nil {
		return err
	}

	clear(m.recent)
	m.tables = append(m.tables, newest)
	for last := len(m.tables) - 1; last > 0; last-- {
		older, newer := m.tables[last-1], m.tables[last]
		if older.entries >= sizeRatio*newer.entries {
			break
		}

		merged, err := mergeTables(older, newer)
		if err != nil {
			return err
		}

		older.file.Discard()
		newer.file.Discard()
		m.tables = append(m.tables[:last-1], merged)
	}

	return nil
}

// Err returns the first error of the temporary files, or nil.
func (m *Map[K]) Err() error {
	if m.err == nil {
		return nil
	}

	return fmt.Errorf("a temporary file failed; set TMPDIR to a writable folder with enough space: %w", m.err)
}

// Close removes all entries, and frees their memory and files.
func (m *Map[K]) Close() {
	for _, t := range m.tables {
		t.file.Discard()
	}

	m.tables = nil
	m.recent = nil
}
