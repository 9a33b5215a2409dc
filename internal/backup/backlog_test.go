//go:build integration || full

package backup

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

// testMergedPartitions restores two partitions into one. The subscriber was far behind in one of them, and its offsets
// in Kafka were behind its checkpoints.
func testMergedPartitions(t *testing.T, server *pgserver.Server, db *pgx.Conn) {
	ctx := t.Context()
	_, err := db.Exec(ctx, "CREATE DATABASE merged")
	require.NoError(t, err)
	live := newMailFixture(t, server, "merged", 2)
	dir := t.TempDir()
	live.startProcessor(t.TempDir())
	debit := func(purse string, amount int32) {
		live.send("", "purse/"+purse, &schoolv1.Transfer{To: "a", Amount: amount})
	}
	const slow, fast = "a", "d"
	require.NotEqual(t, topology.PartitionOf(slow, 2), topology.PartitionOf(fast, 2))

	debit(slow, 1)
	debit(slow, 2)
	debit(fast, 10)
	debit(fast, 11)
	store, stop := live.subscribe()
	poll.Until(t, "the mails are sent", func() bool { return len(live.sent) == 4 })
	poll.Until(t, "the checkpoints are stored", func() bool {
		checkpoints, _ := store.EventCheckpoints(ctx, "mails", 1)
		return len(checkpoints) == 2 && min(checkpoints[0].Next, checkpoints[1].Next) >= 4
	})
	live.awaitNoLag()
	stop()
	debit(slow, 3)

	_, err = store.Pool().Exec(ctx, store.SQL(`UPDATE {meta}.checkpoints SET next_offset = 0 WHERE partition = $1`),
		topology.PartitionOf(slow, 2))
	require.NoError(t, err)
	var start kadm.Offsets
	start.AddOffset(live.topics("purse").Events, 0, 0, -1)
	start.AddOffset(live.topics("purse").Events, 1, 0, -1)
	require.NoError(t, live.admin.CommitAllOffsets(ctx, "cqrsflow.mails.v1", start))
	live.take(dir)

	m := newMailFixture(t, server, "merged", 1)
	restored := m.restore(Options{Path: dir, EmptyReadModels: true})
	require.Equal(t, map[string]int64{"mails": 3}, restored.Pending)

	m.subscribe()
	poll.Until(t, "the pending mails are sent", func() bool { return len(m.sent) >= 3 })
	require.Equal(t, []int32{1, 2, 3}, []int32{<-m.sent, <-m.sent, <-m.sent})
	m.startProcessor(t.TempDir())
	m.send("", "purse/"+fast, &schoolv1.Transfer{To: "a", Amount: 12})
	require.EqualValues(t, 12, <-m.sent, "a handled event was repeated")
}
