package processor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// awaitMarker waits until a snapshot round has covered a number of events.
func (l *testEnv) awaitMarker(events int) {
	poll.Until(l.t, "the round is complete", func() bool {
		return slices.ContainsFunc(l.committedRecords(accountTopics.Snapshots), func(r *kgo.Record) bool {
			var marker cqrsflowv1.CheckpointMarker
			isMarker := string(r.Key) == record.MarkerKey && proto.Unmarshal(r.Value, &marker) == nil
			return isMarker && marker.Events == int64(events)
		})
	})
}

// The follower numbers its epochs differently from the owner, and begins a new epoch after the owner's last marker.
func TestANewOwnerContinuesAdoptedRounds(t *testing.T) {
	l := newTestEnv(t, 1)
	commands := l.publisher()
	var streams []string
	send := func() {
		stream := fmt.Sprint("s", len(streams))
		l.do(commands, commandWithID(stream, "deposit", "c"), amount(1))
		streams = append(streams, stream)
	}
	immediateRounds := func(cfg *Config) { cfg.RoundEvents = 1 }
	f := l.manualFollower()
	skipEpochs := func(n int64) {
		batch := f.part.store.NewBatch(f.part.cp)
		batch.Checkpoint.Epoch += n
		require.NoError(t, batch.Commit())
		f.part.cp = batch.Checkpoint
	}
	f.catchUp()
	skipEpochs(100)

	_, stop := l.startProcessor(immediateRounds)
	for range 3 {
		f.catchUp()
		send()
		l.awaitMarker(len(streams))
	}

	stop()
	_, stop = l.startProcessor()
	send() // no round includes this command
	stop()
	withoutMarker := f.currentCut()
	withoutMarker.end[accountTopics.Snapshots] = f.nextSnapshot
	require.NoError(t, f.update(t.Context(), withoutMarker))
	skipEpochs(1)
	f.catchUp()

	recordsBefore := len(l.committedRecords(accountTopics.Snapshots))
	_, stop = l.startProcessor(f.asOwner(), immediateRounds)
	l.awaitMarker(len(streams))
	stop()
	var written []string
	for _, r := range l.committedRecords(accountTopics.Snapshots)[recordsBefore:] {
		assert.NotNil(t, r.Value, "the marker must not be revoked")
		if key := string(r.Key); !strings.HasPrefix(key, "!") {
			written = append(written, key)
		}
	}

	assert.Equal(t, []string{"s2", "s3"}, written)

	restored := l.manualFollower()
	restored.catchUp()
	require.EqualValues(t, 101, restored.part.cp.Epoch, "the store must have been built from the snapshots")
	l.startProcessor(restored.asOwner())
	for _, stream := range streams {
		assert.True(t, l.do(commands, commandWithID(stream, "deposit", "c"), amount(1)).Replayed, stream)
	}
}

func TestTranslateWindow(t *testing.T) {
	foreign := &cqrsflowv1.KnownWindow{Epoch: 50, Pages: []int64{42, 45, 49, 50}, Checksums: []uint32{1, 2, 30, 4}}
	known := &cqrsflowv1.KnownWindow{Epoch: 19, Pages: []int64{13, 15, 11}, Checksums: []uint32{1, 2, 3}}
	assert.Equal(t, []int64{store.ExpiredEpoch, 15, 20, 20}, translateWindow(foreign, known, 20).Pages)
}

func TestCanAdopt(t *testing.T) {
	cp := &store.Checkpoint{NextEvent: 20, NextOutcome: 20, Epoch: 7}
	last := &cqrsflowv1.CheckpointMarker{Events: 5}
	canAdoptWith := func(change func(*cqrsflowv1.CheckpointMarker)) bool {
		marker := &cqrsflowv1.CheckpointMarker{Events: 5, Window: &cqrsflowv1.KnownWindow{}}
		change(marker)
		return canAdopt(marker, last, cp)
	}
	assert.True(t, canAdoptWith(func(m *cqrsflowv1.CheckpointMarker) { m.EventOffset = 20 }))
	assert.False(t, canAdoptWith(func(m *cqrsflowv1.CheckpointMarker) { m.EventOffset = 21 }))
	assert.False(t, canAdoptWith(func(m *cqrsflowv1.CheckpointMarker) { m.OutcomeOffset = 21 }))
	assert.False(t, canAdoptWith(func(m *cqrsflowv1.CheckpointMarker) { m.Events = 4 }))
	assert.True(t, canAdoptWith(func(m *cqrsflowv1.CheckpointMarker) { m.Window.Epoch = 8 }))
}
