//go:build integration || full

package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// If the response to a commit is lost, the intake commits the same records again, together with later ones.
func TestARepeatedCommitDoesNotUndoADrop(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	ctx := t.Context()
	lease, err := f.cfg.Store.Acquire(ctx, "owner", time.Hour)
	require.NoError(t, err)
	records := []store.Record{
		{Kafka: &kgo.Record{Offset: 0}, Dead: true},
		{Kafka: &kgo.Record{Offset: 1}, Dead: true},
	}
	require.NoError(t, lease.Commit(ctx, []foreigntopic.Position{{Offset: 1}}, records[:1], time.Now()))
	dropped, err := f.operator.Drop(ctx, forRecord(store.AllDeadLetters))
	require.NoError(t, err)
	require.Equal(t, 1, dropped)

	require.NoError(t, lease.Commit(ctx, []foreigntopic.Position{{Offset: 2}}, records, time.Now()))

	letters, err := f.operator.DeadLetters(ctx)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	assert.EqualValues(t, 1, letters[0].Offset)
}
