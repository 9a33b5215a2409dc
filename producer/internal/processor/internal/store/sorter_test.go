package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// Entries come out in the order of their keys, and equal keys in the order of addition, however many runs there are.
// Nothing is left on disk.
func TestSorter(t *testing.T) {
	dir := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		s := newSorter(dir, rapid.IntRange(0, 500).Draw(t, "limit"))
		defer s.close()
		keys := rapid.SliceOf(rapid.SliceOfN(rapid.SampledFrom([]byte("\x00ab\xff")), 0, 12)).Draw(t, "keys")
		type entry struct{ key, value []byte }
		var want, got []entry
		for i, key := range keys {
			value := binary.BigEndian.AppendUint16(bytes.Repeat([]byte{1}, i%7), uint16(i))
			if err := s.add(key, value); err != nil {
				t.Fatal(err)
			}

			want = append(want, entry{key, value})
		}

		slices.SortStableFunc(want, func(a, b entry) int { return bytes.Compare(a.key, b.key) })
		err := s.each(func(key, value []byte) error {
			got = append(got, entry{bytes.Clone(key), bytes.Clone(value)})
			return nil
		})
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Fatalf("%v: %v, want %v", err, got, want)
		}
	})
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the folder contains %v, %v, want no files", left, err)
	}
}
