package store

import (
	"strconv"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"
)

// The filter contains every command of the window, stays bounded in size, and has few false positives.
func TestFilterForgetsNothingOfTheWindow(t *testing.T) {
	const window = 20_000
	f := newFilter(window)
	key := func(i int) CommandKey { return keyOf(strconv.Itoa(i)) }
	// As many commands as the window must have fill four epochs.
	epoch := func(i int) int64 { return int64(i / (window / epochsPerLimit)) }
	for i := range 5 * window {
		f.add(key(i), epoch(i))
		if i%997 == 0 {
			// all epochs that are still there
			for j := max(0, i-windowEpochs*window/epochsPerLimit+window/epochsPerLimit); j <= i; j += 101 {
				if !f.mayContain(key(j)) {
					t.Fatalf("after adding key %d, the filter lacks key %d", i, j)
				}
			}
		}
	}

	if n := len(f.generations); n > windowEpochs/epochsPerLimit+1 {
		t.Errorf("the filter has %d generations, which is too many", n)
	}

	wrong := 0
	for i := range window {
		if f.mayContain(key(-1 - i)) {
			wrong++
		}
	}

	if wrong > window/50 {
		t.Errorf("%d of %d new keys look known", wrong, window)
	}
}

// While the store's commands are being read, the filter reports every command as possibly known. Afterwards, it
// contains the store's commands and those that were added in the meantime.
func TestFilterOfAStore(t *testing.T) {
	s := open(t, Window{Count: 100})
	old := keyOf("old")
	recent := keyOf("recent")
	unknown := keyOf("unknown")
	if err := s.db.Set(appendAcceptedKey(nil, 3, old), nil, pebble.NoSync); err != nil {
		t.Fatal(err)
	}

	f := newFilter(100)
	f.pending = make(chan *filter)
	if !f.mayContain(unknown) {
		t.Error("a command is new although the store has not been read")
	}

	s.Resume()
	f = s.filter
	f.add(recent, 4)
	s.filling.Wait()
	if f.mayContain(unknown) || !f.mayContain(old) || !f.mayContain(recent) {
		t.Error("the filter must contain exactly the stored key and the key that was added later")
	}
}

func TestFilterGrowsWithItsCommands(t *testing.T) {
	f := newFilter(100 * firstCapacity)
	f.add(keyOf("first"), 0)
	require.Equal(t, firstCapacity, f.newestCapacity())

	for i := range firstCapacity {
		f.add(keyOf(strconv.Itoa(i)), 0)
	}

	require.Equal(t, growthFactor*firstCapacity, f.newestCapacity())
	require.True(t, f.mayContain(keyOf("first")))
}
