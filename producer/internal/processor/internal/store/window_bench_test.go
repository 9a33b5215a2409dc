package store

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

const day = 24 * time.Hour

// typicalEntry returns the entry of a command with one event in a long log. elapsed is the simulated time.
func typicalEntry(number int64, elapsed time.Duration) *Accepted {
	return &Accepted{
		Offset:    1_000_000_000 + number,
		Recorded:  time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).Add(elapsed).Truncate(time.Microsecond).UnixNano(),
		Version:   event.Version(1 + number%50),
		Types:     []string{"shop.order.v1.OrderPlaced"},
		Digest:    Digest(numberedKey(-1 - number)),
		HasDigest: true,
	}
}

// saveEpoch saves the commands with the numbers in [first, end) as the pages of an epoch, and adds their slots to
// epochs. It returns their size.
func saveEpoch(tb testing.TB, loader *SnapshotLoader, epochs map[int]int64, epoch, first, end int64) (size int) {
	var page, value []byte
	for number := first; number < end; number++ {
		value = typicalEntry(number, rand.N(day)).append(value[:0])
		page = appendPageEntry(page, numberedKey(number), value)
		if len(page) >= pageBytes || number == end-1 {
			slot := len(epochs)
			epochs[slot] = epoch
			require.NoError(tb, loader.SavePage(slot, true, page))
			size += len(page)
			page = page[:0]
		}
	}

	return size
}

// BenchmarkWindow measures a window of one day in one partition, without Kafka and with simulated time. b.N is the
// number of commands per day, so -benchtime 86400000x stands for 1,000 commands per second. Sizes are the peaks,
// divided by b.N.
func BenchmarkWindow(b *testing.B) {
	b.Run("disk", benchmarkWindowDisk)
	b.Run("memory", benchmarkWindowMemory)
	b.Run("cold-start", benchmarkWindowColdStart)
}

func openForBenchmark(b *testing.B) *Store {
	pool := NewPool(64<<20, day, slog.New(slog.DiscardHandler))
	b.Cleanup(pool.Close)
	s, err := pool.Open(b.TempDir())
	require.NoError(b, err)
	b.Cleanup(func() { assert.NoError(b, s.Close()) })
	return s
}

func benchmarkWindowDisk(b *testing.B) {
	const days, perTransaction = 2, 1000
	s := openForBenchmark(b)
	var cp Checkpoint
	var peak int64
	keys := make([]CommandKey, perTransaction)
	for first := int64(0); first < days*int64(b.N); first += perTransaction {
		for i := range keys {
			keys[i] = numberedKey(first + int64(i))
		}

		slices.SortFunc(keys, func(x, y CommandKey) int { return bytes.Compare(x[:], y[:]) }) // as the processor does
		batch := s.NewBatch(cp)
		for i, key := range keys {
			number := first + int64(i)
			batch.Remember(key, typicalEntry(number, day/time.Duration(b.N)*time.Duration(number)))
		}

		require.NoError(b, errors.Join(batch.Commit(), batch.Close()))
		cp = batch.Checkpoint
		peak = max(peak, sizeOfFiles(s.dir))
	}

	b.ReportMetric(float64(peak)/float64(b.N), "disk-B/command")
}

// sizeOfFiles returns the size of the files in a directory. It skips those that are deleted meanwhile.
func sizeOfFiles(dir string) (size int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Size()
		}

		return nil
	})
	return size
}

func benchmarkWindowMemory(b *testing.B) {
	const days, sampleInterval = 3, 10_000
	var f filter
	var key CommandKey
	random := rand.NewChaCha8([32]byte{})
	peak := 0
	for number := range days * int64(b.N) {
		_, _ = random.Read(key[:]) // it cannot fail
		f.add(key, number*(windowEpochs-1)/int64(b.N))
		if number%sampleInterval == 0 {
			peak = max(peak, f.bytes())
		}
	}

	b.ReportMetric(float64(peak)/float64(b.N), "memory-B/command")
}

func benchmarkWindowColdStart(b *testing.B) {
	s := openForBenchmark(b)
	loader, err := s.NewSnapshotLoader()
	require.NoError(b, err)
	defer func() { assert.NoError(b, loader.Close()) }()

	epochs := map[int]int64{}
	perEpoch := int64(b.N) / (windowEpochs - 1)
	topicBytes := 0
	for epoch := range int64(windowEpochs) {
		topicBytes += saveEpoch(b, loader, epochs, epoch, epoch*perEpoch, (epoch+1)*perEpoch)
	}

	began := time.Now()
	intact, err := loader.AddPages(b.Context(), epochs)
	require.NoError(b, err)
	require.True(b, intact)
	require.NoError(b, loader.Load(b.Context(), Checkpoint{Epoch: windowEpochs - 1}, nil))
	b.ReportMetric(time.Since(began).Seconds(), "s/cold-start")
	b.ReportMetric(float64(topicBytes)/float64(b.N), "topic-B/command")
	b.ReportMetric(float64(sizeOfFiles(s.dir))/float64(b.N), "disk-B/command")

	const lookups = 100_000
	began = time.Now()
	for number := range int64(lookups) {
		if _, found, err := s.Accepted(windowEpochs-1, numberedKey(-1-number)); err != nil || found {
			b.Fatalf("a new ID: found %t, error %v", found, err)
		}
	}

	b.ReportMetric(float64(time.Since(began).Microseconds())/lookups, "µs/new-ID")
}
