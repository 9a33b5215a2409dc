//go:build integration || full

package backup

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
)

// registrations returns lines that register students. The first and the last student have the same address.
func registrations(students int) (lines []string) {
	for i := range students {
		lines = append(lines, fmt.Sprintf(`{"tenant": "acme", "subject": "student/s%d", "streamversion": 1, `+
			`"type": "school.v1.StudentRegistered", "data": {"email": "%d@example.org"}, `+
			`"time": "2020-01-01T00:00:00Z"}`, i, i%(students-1)))
	}

	return lines
}

// These checks would succeed if they kept all streams in memory.
func TestStreamsBeyondTheMemoryNeedATemporaryFolder(t *testing.T) {
	l := newFixture(t, 1, school.Parts())
	input := writeLines(t, registrations(3)...)
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))

	t.Run("a backup is not reported as damaged", func(t *testing.T) {
		_, err := Verify(t.Context(), l.System, "testdata/format-2")
		require.ErrorContains(t, err, "set TMPDIR")
		require.NotErrorIs(t, err, event.ErrCorrupt)
	})
	t.Run("an import is not reported as invalid", func(t *testing.T) {
		_, err := l.checkInput(input)
		require.ErrorContains(t, err, "set TMPDIR")
		require.NotErrorIs(t, err, event.ErrInvalid)
	})
}

func TestDuplicatesAreFoundAcrossTemporaryFiles(t *testing.T) {
	t.Parallel()
	r, err := newFixture(t, 1, school.Parts()).checkInput(writeLines(t, registrations(100)...))
	require.NoError(t, err)
	want := []Duplicate{{Field: "email", Streams: []string{"acme/student/s0", "acme/student/s99"}}}
	require.Equal(t, want, r.Import.Duplicates)
}

func TestAnExternalSortIsStableAndKeepsFewRuns(t *testing.T) {
	t.Parallel()
	sorted := externalSort{compare: bySortKey}
	defer func() { discardRuns(sorted.runs) }()

	var want []*command
	for i := range int64(63) {
		cmd := &command{events: []event.Envelope{{Version: event.Version(i), Offset: i % 5}}}
		want = append(want, cmd)
		sorted.add(cmd, runBytes)
		require.NoError(t, sorted.flushIfFull(t.Context()))
	}

	require.Len(t, sorted.runs, 6, "one run each of 32, 16, 8, 4, 2 and 1 commands")
	slices.SortStableFunc(want, bySortKey)
	require.NoError(t, merge(sorted.runs, bySortKey, func(got *command) error {
		require.Equal(t, want[0].events[0].Version, got.events[0].Version)
		want = want[1:]
		return nil
	}))
	require.Empty(t, want)
}
