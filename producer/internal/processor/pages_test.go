package processor

import (
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

func numberedCommand(offset int64) store.CommandKey { return commandKeyOf("s", "", fmt.Sprint(offset)) }

// acceptAndWritePages adds commands to the window, runs a snapshot round, and returns its pages.
func acceptAndWritePages(t *testing.T, p *partition, commands int) (pages []*kgo.Record) {
	t.Helper()
	p.begin()
	for range commands {
		offset := p.overlay.nextCommand
		p.remember(numberedCommand(offset), store.Accepted{Offset: offset, Recorded: 1, HasDigest: true})
		p.overlay.nextCommand++
	}

	require.NoError(t, p.commit())
	p.beginRound(time.Now())
	for p.round.marker != nil {
		p.begin()
		err := p.advanceRound(time.Now(), 1, func(r *kgo.Record) {
			if strings.HasPrefix(string(r.Key), "!known") {
				pages = append(pages, r)
			}
		})
		require.NoError(t, errors.Join(err, p.commit()))
	}

	return pages
}

// loadPages builds a store from pages. It returns nil if they do not match the marker.
func loadPages(t *testing.T, marker *cqrsflowv1.CheckpointMarker, pages []*kgo.Record) *store.Store {
	t.Helper()
	s := scratchPartition(t).store
	loader, err := s.NewSnapshotLoader()
	require.NoError(t, err)
	defer func() { assert.NoError(t, loader.Close()) }()

	reader := newPageReader(loader, 0)
	for _, page := range pages {
		status, err := reader.save(page)
		require.NoError(t, err)
		require.Equal(t, recordUsable, status)
	}

	intact, err := reader.load(t.Context(), marker.Window)
	require.NoError(t, err)
	if !intact {
		return nil
	}

	require.NoError(t, loader.Load(t.Context(), store.Checkpoint{Epoch: marker.Window.Epoch}, nil))
	return s
}

func requireCommands(t *testing.T, s *store.Store, p *partition) {
	t.Helper()
	require.NotNil(t, s, "the pages must match the marker")
	for offset := range p.cp.NextCommand {
		_, ok, err := s.Accepted(p.cp.Epoch, numberedCommand(offset))
		require.NoError(t, err)
		require.True(t, ok, "command %d", offset)
	}
}

// The new commands are scattered over the epoch, because their keys are hashes.
func TestTheNumberOfPagesDependsOnlyOnTheNewCommands(t *testing.T) {
	p := scratchPartition(t)
	first := acceptAndWritePages(t, p, 70_000)
	second := acceptAndWritePages(t, p, 1000)
	require.Len(t, second, 1)
	assert.Empty(t, acceptAndWritePages(t, p, 0))

	// Stored markers have this checksum for a slot with one page.
	window := p.round.lastMarker.Window
	assert.Equal(t, pageKeyPrefix+fmt.Sprint(len(first)), string(second[0].Key))
	assert.Equal(t, crc32.ChecksumIEEE(second[0].Value), window.Checksums[len(first)])
	requireCommands(t, loadPages(t, p.round.lastMarker, slices.Concat(first, second)), p)
}

func TestASlotOfALargeWindowHasSeveralPages(t *testing.T) {
	const slots = 5000
	write := func(commands int) (*partition, []*kgo.Record) {
		p := scratchPartition(t)
		p.round.lastMarker = &cqrsflowv1.CheckpointMarker{Window: &cqrsflowv1.KnownWindow{
			Pages:     slices.Repeat([]int64{store.ExpiredEpoch}, slots),
			Checksums: make([]uint32, slots),
		}}
		return p, acceptAndWritePages(t, p, commands)
	}
	_, earlier := write(70_000)
	p, pages := write(60_000)
	marker := p.round.lastMarker

	var keys []string
	for _, page := range pages {
		keys = append(keys, string(page.Key))
	}

	require.Equal(t, []string{"!known/0", "!known-more/0/1", "!known-more/0/2", "!known/1", "!known-more/1/1"}, keys)
	require.Len(t, earlier, 6)
	requireCommands(t, loadPages(t, marker, slices.Concat(earlier, pages)), p)
	assert.NotNil(t, loadPages(t, marker, slices.Concat(earlier[5:], pages)), "compaction leaves an unused page")

	// A reader that does not know the later pages must notice that, too.
	for i := range pages {
		assert.Nil(t, loadPages(t, marker, slices.Delete(slices.Clone(pages), i, i+1)), "without %s", keys[i])
	}
}

func TestARoundDoesNotOverwriteTheSlotsOfTheLastMarker(t *testing.T) {
	p := scratchPartition(t)
	first := acceptAndWritePages(t, p, 1)
	marker := p.round.lastMarker
	p.cp.Epoch += 100
	assert.NotNil(t, loadPages(t, marker, slices.Concat(first, acceptAndWritePages(t, p, 1))))
	assert.Equal(t, first[0].Key, acceptAndWritePages(t, p, 1)[0].Key, "the next round reuses the slot")
}

// The test simulates the rounds of one partition for three days, in steps of a second.
func TestTheCostOfRoundsUnderLoad(t *testing.T) {
	const (
		epochSeconds    = 24 * 60 * 60 / 7
		seconds         = 21 * epochSeconds
		commandsPerPage = 7000
	)
	for _, perSecond := range []int64{100, 1000, 10_000} {
		p := scratchPartition(t)
		p.limits.roundEvents = 100_000
		p.limits.roundAge = 10 * time.Minute
		now := time.Now()
		var scanned int64
		for second := range int64(seconds) {
			now = now.Add(time.Second)
			p.cp.NextEvent += perSecond
			p.cp.Epoch = second / epochSeconds
			p.cp.EpochCount = (1 + second%epochSeconds) * perSecond
			if !p.isRoundDue(now) {
				continue
			}

			pages := 1 + p.eventsSinceRound()/commandsPerPage
			scanned += p.cp.EpochCount
			p.beginRound(now)
			for range pages {
				target := p.round.slotFor(p.cp.Epoch)
				target.pages++
				target.checksum = math.MaxUint32
				target.listIn(p.round.marker.Window)
				p.round.window.slot = target
			}

			p.round.lastMarker, p.round.marker = p.round.marker, nil
		}

		assert.Less(t, scanned/p.cp.NextEvent, int64(15), "reads of each entry at %d per second", perSecond)
		assert.Less(t, proto.Size(p.round.lastMarker), 200<<10, "bytes of the marker at %d per second", perSecond)
		t.Logf("%d per second: %d reads of each entry, and a marker of %d bytes",
			perSecond, scanned/p.cp.NextEvent, proto.Size(p.round.lastMarker))
	}
}
