package store

import (
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"
)

func (f *filter) mayContain(key CommandKey) bool {
	first, last := f.epochsOf(key)
	return first <= last
}

func (f *filter) bytes() (size int) {
	for _, g := range f.generations {
		size += len(g.words) * bitsPerWord / 8
	}

	return size
}

// The filter contains every command of the window in its epoch, stays bounded in size, and has few false positives.
func TestFilterForgetsNothingOfTheWindow(t *testing.T) {
	const perEpoch, epochs = 100_000, 2 * windowEpochs
	var f filter
	for i := range int64(epochs * perEpoch) {
		epoch := i / perEpoch
		f.add(numberedKey(i), epoch)
		if i%9973 != 0 {
			continue
		}

		for j := max(0, epoch-windowEpochs+1) * perEpoch; j <= i; j += 1009 {
			if first, last := f.epochsOf(numberedKey(j)); j/perEpoch < first || j/perEpoch > last {
				t.Fatalf("after adding key %d, key %d is said to be in the epochs %d to %d", i, j, first, last)
			}
		}
	}

	require.Len(t, f.generations, 2, "the first of three generations has expired")

	wrong := 0
	for i := range int64(perEpoch) {
		if f.mayContain(numberedKey(-1 - i)) {
			wrong++
		}
	}

	require.Less(t, wrong, perEpoch/200, "new keys that look known")
}

// Under any load, a lookup probes few generations, and a command takes few bytes. The memory is freed after the load.
func TestFilterOfALargeWindow(t *testing.T) {
	const perEpoch = 12_500_000 // 1,000 commands per second
	var f filter
	for added := 0; added < 3*windowEpochs*perEpoch; added += f.count {
		f.add(CommandKey{}, int64(added/perEpoch))
		f.count = f.newest().capacity() // adding that many commands would take long
		f.newest().lastEpoch = int64((added + f.count) / perEpoch)
		require.LessOrEqual(t, len(f.generations), 24)
		require.Less(t, f.bytes(), 3*windowEpochs*perEpoch)
	}

	f.add(CommandKey{}, f.newest().lastEpoch+windowEpochs)
	require.Equal(t, firstCapacity*bitsPerCommand/8, f.bytes())
}

// While the store's commands are being read, the filter reports every command as possibly known. Afterwards, it
// contains the store's commands and those that were added in the meantime.
func TestFilterOfAStore(t *testing.T) {
	s := open(t, time.Hour)
	old := keyOf("old")
	recent := keyOf("recent")
	unknown := keyOf("unknown")
	if err := s.db.Set(appendAcceptedKey(nil, 3, old), nil, pebble.NoSync); err != nil {
		t.Fatal(err)
	}

	f := &filter{}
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
	f := &filter{}
	f.add(keyOf("first"), 0)
	require.Equal(t, firstCapacity, f.newest().capacity())

	for i := range firstCapacity {
		f.add(keyOf(strconv.Itoa(i)), 0)
	}

	require.Equal(t, growthFactor*firstCapacity, f.newest().capacity())
	require.True(t, f.mayContain(keyOf("first")))
}
