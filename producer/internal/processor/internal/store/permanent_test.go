package store

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

func numberedKey(number int64) CommandKey {
	sum := sha256.Sum256(binary.AppendVarint(nil, number))
	return CommandKey(sum[:])
}

// addPermanent commits the next permanent entries. The version of each entry is its number.
func addPermanent(t testing.TB, s *Store, cp *Checkpoint, count int) {
	batch := s.NewBatch(*cp)
	accepted := Accepted{Types: []string{"wallet.v1.Credited"}, HasDigest: true}
	for range count {
		number := batch.Checkpoint.Permanent.Count
		accepted.Version = event.Version(number)
		batch.RememberPermanently(numberedKey(number), &accepted)
	}

	require.NoError(t, errors.Join(batch.Commit(), batch.Close()))
	*cp = batch.Checkpoint
}

// takePages returns the unwritten pages, and marks them as written.
func takePages(t testing.TB, s *Store, cp Checkpoint) (pages []PermanentPage) {
	for {
		page, err := s.UnwrittenPage(cp.Permanent.Count, 0)
		require.NoError(t, err)
		if len(page.Commands) == 0 {
			return pages
		}

		pages = append(pages, page)
		batch := s.NewBatch(cp)
		batch.MarkWritten(page.End)
		require.NoError(t, errors.Join(batch.Commit(), batch.Close()))
	}
}

func TestPermanentPages(t *testing.T) {
	window := time.Hour
	owner, follower := open(t, window), open(t, window)
	var marker, later Checkpoint
	addPermanent(t, owner, &marker, 30_000)
	pages := takePages(t, owner, marker)
	require.Len(t, pages, 3)

	addPermanent(t, follower, &later, 100)
	takePages(t, follower, later)
	addPermanent(t, follower, &later, 31_000)
	overlapping := takePages(t, follower, later)

	altered := PermanentPage{Commands: bytes.Clone(pages[0].Commands)}
	altered.Commands[0]++

	for name, test := range map[string]struct {
		pages  []PermanentPage
		intact bool
	}{
		"all":                        {pages, true},
		"overlapping and later ones": {slices.Concat(overlapping, pages[:1]), true},
		"without the first":          {pages[1:], false},
		"without the last":           {pages[:2], false},
		"of another log":             {[]PermanentPage{altered, pages[1], pages[2]}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := open(t, window)
			loader, err := s.NewSnapshotLoader()
			require.NoError(t, err)
			defer func() { assert.NoError(t, loader.Close()) }()
			for _, page := range test.pages {
				require.NoError(t, loader.SavePermanentPage(page.First, page.Commands))
			}

			intact, err := loader.AddPermanentPages(t.Context(), marker.Permanent)
			require.NoError(t, err)
			require.Equal(t, test.intact, intact)
			if !intact {
				return
			}

			require.NoError(t, loader.Load(t.Context(), marker, nil))
			require.NoError(t, s.WithRandomReads(func() error {
				for number := range later.Permanent.Count {
					accepted, found, err := s.Permanent(numberedKey(number))
					require.NoError(t, err)
					require.Equal(t, number < marker.Permanent.Count, found)
					require.False(t, accepted.HasDigest)
				}

				return nil
			}))
		})
	}
}

// BenchmarkPermanentIDs measures one partition with b.N permanent IDs, without Kafka. Run it with -benchtime 30000000x.
func BenchmarkPermanentIDs(b *testing.B) {
	const perTransaction, perRound = 2000, 100_000
	pool := NewPool(64<<20, time.Hour, slog.New(slog.DiscardHandler))
	defer pool.Close()
	owner, ownerErr := pool.Open(b.TempDir())
	cold, coldErr := pool.Open(b.TempDir())
	require.NoError(b, errors.Join(ownerErr, coldErr))
	loader, err := cold.NewSnapshotLoader()
	require.NoError(b, err)
	defer func() { assert.NoError(b, errors.Join(loader.Close(), owner.Close(), cold.Close())) }()

	var cp Checkpoint
	for cp.Permanent.Count < int64(b.N) {
		for range perRound / perTransaction {
			addPermanent(b, owner, &cp, perTransaction)
		}

		for _, page := range takePages(b, owner, cp) {
			require.NoError(b, loader.SavePermanentPage(page.First, page.Commands))
		}
	}

	b.StopTimer()
	count := cp.Permanent.Count
	b.ReportMetric(float64(owner.db.Metrics().DiskSpaceUsage())/float64(count), "disk-B/ID")
	b.ReportMetric(float64(loader.pageFileBytes)/float64(count), "topic-B/ID")
	b.ReportMetric(lookupMicros(b, owner, 0, true), "µs/repetition")
	b.ReportMetric(lookupMicros(b, owner, count, false), "µs/new-ID")

	began := time.Now()
	intact, err := loader.AddPermanentPages(b.Context(), cp.Permanent)
	require.NoError(b, err)
	require.True(b, intact)
	require.NoError(b, loader.Load(b.Context(), cp, nil))
	b.ReportMetric(time.Since(began).Seconds(), "s/cold-start")
	b.ReportMetric(lookupMicros(b, cold, count, false), "µs/new-ID-after-cold-start")
}

// lookupMicros returns the average time for looking up the entries from a number on.
func lookupMicros(b *testing.B, s *Store, first int64, want bool) float64 {
	const lookups = 100_000
	began := time.Now()
	require.NoError(b, s.WithRandomReads(func() error {
		for number := range int64(lookups) {
			if _, found, err := s.Permanent(numberedKey(first + number)); err != nil || found != want {
				b.Fatalf("entry %d: found %t, error %v", first+number, found, err)
			}
		}

		return nil
	}))

	return float64(time.Since(began).Microseconds()) / lookups
}
