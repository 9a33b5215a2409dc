//go:build integration || full

package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// If the response to a commit is lost, the intake commits the same records again, together with later ones.
func TestARepeatedCommitDoesNotBringBackAFinishedJob(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	ctx := t.Context()
	lease, err := f.cfg.Store.Acquire(ctx, "owner", time.Hour)
	require.NoError(t, err)
	var rows []jobs.Row
	for offset := range int64(2) {
		record := store.Record{Kafka: &kgo.Record{Offset: offset}}
		rows = append(rows, record.Job("scans", time.Now()))
	}

	require.NoError(t, lease.Commit(ctx, []foreigntopic.Position{{Offset: 1}}, rows[:1]))
	f.exec(`DELETE FROM cqrsflow_meta.job_queue`)
	require.NoError(t, lease.Commit(ctx, []foreigntopic.Position{{Offset: 2}}, rows))

	stored := f.unfinished()
	require.Len(t, stored, 1)
	assert.EqualValues(t, 1, stored[0].Offset)
}
