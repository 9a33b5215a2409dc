//go:build integration || full

package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestClockThatIsAheadRunsNothingEarly(t *testing.T) {
	s := newSystem(t)
	s.start("a", succeed).stop()
	s.skew = 10 * 24 * time.Hour
	ahead := s.start("b", succeed)
	s.expectRuns(ahead)

	s.setTime("2026-03-28T12:00:00Z")
	s.expectRuns(ahead, "03-28 02:30")
}

func TestClockThatIsBehindAddsNoPastOccurrences(t *testing.T) {
	s := newSystem(t)
	s.skew = -10 * 24 * time.Hour
	s.start("a", succeed)
	s.skew = 0
	correct := s.start("b", succeed)
	s.expectRuns(correct)

	s.setTime("2026-03-28T12:00:00Z")
	s.expectRuns(correct, "03-28 02:30")
}

func TestScheduleDoesNotBeginWhileTheClocksDiffer(t *testing.T) {
	s := newSystem(t)
	s.skew = time.Hour // the database is behind, or the process is ahead
	_, err := s.start("a", succeed).store.load(t.Context(), "job")
	require.ErrorIs(t, err, errClocksDiffer)
}

func TestOccurrencesThatRanEarlyAreReported(t *testing.T) {
	s := newSystem(t)
	p := s.start("a", succeed)
	s.setTime("2026-03-29T12:00:00Z")
	s.expectRuns(p, "03-28 02:30", "03-29 03:30")

	s.setTime("2026-03-27T12:00:00Z")
	statuses, err := p.List(t.Context())
	require.NoError(t, err)
	require.Contains(t, statuses[0].Error, "until 2026-03-29T01:30:00Z have already run")
}
