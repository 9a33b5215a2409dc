package store

import (
	"crypto/sha256"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func keyOf(name string) CommandKey {
	sum := sha256.Sum256([]byte(name))
	return CommandKey(sum[:])
}

// rememberAt adds a command to the window.
func rememberAt(t *testing.T, s *Store, cp *Checkpoint, name string, at time.Time) {
	t.Helper()
	b := s.NewBatch(*cp)
	b.Remember(keyOf(name), &Accepted{Recorded: at.UnixNano(), Types: []string{"a", "b"}, Version: 7})
	require.NoError(t, errors.Join(b.Commit(), b.Close()))
	*cp = b.Checkpoint
}

func isRemembered(t *testing.T, s *Store, cp *Checkpoint, name string) bool {
	t.Helper()
	accepted, ok, err := s.Accepted(cp.Epoch, keyOf(name))
	require.NoError(t, err)
	if ok {
		require.Len(t, accepted.Refs(), 2)
		require.EqualValues(t, 6, accepted.Refs()[0].Version)
	}

	return ok
}

// At every moment, the store has the commands of the whole window, and at most those of one more epoch.
func TestWindowBounds(t *testing.T) {
	const windowMinutes, epochMinutes, total = 140, 20, 1000
	s := open(t, windowMinutes*time.Minute)
	begin := time.Now()
	var cp Checkpoint
	for i := range total {
		rememberAt(t, s, &cp, strconv.Itoa(i), begin.Add(time.Duration(i)*time.Minute))
		require.True(t, isRemembered(t, s, &cp, strconv.Itoa(max(0, i-windowMinutes))), "minute %d", i)
		require.False(t, isRemembered(t, s, &cp, strconv.Itoa(i-windowMinutes-epochMinutes)), "minute %d", i)
	}

	found, stored := 0, 0
	for i := range total {
		if isRemembered(t, s, &cp, strconv.Itoa(i)) {
			found++
		}
	}

	require.NoError(t, s.scan([]byte{kindAccepted}, []byte{kindAccepted + 1}, func(_, _ []byte) bool {
		stored++
		return true
	}))
	assert.Equal(t, found, stored, "expired commands must be deleted")
}

func TestAWrongTimeDoesNotKeepTheWindowFromEnding(t *testing.T) {
	s := open(t, 7*time.Hour)
	begin := time.Now()
	var cp Checkpoint
	rememberAt(t, s, &cp, "first", begin)
	rememberAt(t, s, &cp, "wrong", begin.AddDate(1, 0, 0))
	for hour := range 9 {
		rememberAt(t, s, &cp, strconv.Itoa(hour), begin.Add(time.Duration(hour)*time.Hour))
		assert.Equal(t, hour < 7, isRemembered(t, s, &cp, "first"), "hour %d", hour)
	}
}

// Separately sorted parts of an epoch would all overlap, so that lookups would be slow, and Pebble would stop writes.
func TestALargeEpochIsLoadedIntoTablesThatDoNotOverlap(t *testing.T) {
	const commands = 500_000
	s := open(t, time.Hour)
	loader, err := s.NewSnapshotLoader()
	require.NoError(t, err)
	defer func() { assert.NoError(t, loader.Close()) }()

	epochs := map[int]int64{}
	saveEpoch(t, loader, epochs, 0, 0, commands)
	intact, err := loader.AddPages(t.Context(), epochs)
	require.NoError(t, err)
	require.True(t, intact)
	require.NoError(t, loader.Load(t.Context(), Checkpoint{}, nil))

	assert.Equal(t, 1, s.db.Metrics().ReadAmp())
	for number := int64(0); number < commands; number += 997 {
		accepted, ok, err := s.Accepted(0, numberedKey(number))
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, typicalEntry(number, 0).Offset, accepted.Offset)
	}
}
