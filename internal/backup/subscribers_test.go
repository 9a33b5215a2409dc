//go:build integration || full

package backup

import (
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/devserver/pgserver"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// testProgressDuringTheCut lets a subscriber handle an event while the events are copied. The cut can lack a command
// that the handler sends, so the restored subscriber must be called again.
func testProgressDuringTheCut(t *testing.T, server *pgserver.Server, db *pgx.Conn) {
	_, err := db.Exec(t.Context(), "CREATE DATABASE during_cut")
	require.NoError(t, err)
	live := newMailFixture(t, server, "during_cut", 1)
	dir := t.TempDir()
	live.startProcessor(t.TempDir())
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 1})
	_, stop := live.subscribe()
	live.expect(1)
	live.awaitNoLag()
	stop()

	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 2})
	handle := sync.OnceFunc(func() {
		live.subscribe()
		live.expect(2)
		live.awaitNoLag()
	})
	live.Progress = func(string, int64, int64) { handle() }
	live.take(dir)

	restored := newMailFixture(t, server, "during_cut", 1, "CQRSFLOW_PREFIX=restored").restore(Options{Path: dir})
	assert.EqualValues(t, 1, restored.Pending["mails"], "the events for which the subscriber is called")
}

// testBackupAfterAFailover takes a backup before the subscriber has noticed that PostgreSQL has lost its dead letter.
func testBackupAfterAFailover(t *testing.T, server *pgserver.Server, db *pgx.Conn) {
	_, err := db.Exec(t.Context(), "CREATE DATABASE failed_over")
	require.NoError(t, err)
	live := newMailFixture(t, server, "failed_over", 1)
	live.startProcessor(t.TempDir())
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 4}) // becomes a dead letter
	live.send("", "purse/b", &schoolv1.Transfer{To: "b", Amount: 1})
	store, stop := live.subscribe()
	live.expect(1)
	live.awaitNoLag()
	stop()

	_, err = store.Pool().Exec(t.Context(),
		`DELETE FROM {meta}.job_queue; UPDATE {meta}.checkpoints SET next_offset = 0`)
	require.NoError(t, err)
	dir := t.TempDir()
	live.take(dir)

	restored := newMailFixture(t, server, "failed_over", 1, "CQRSFLOW_PREFIX=restored").restore(Options{Path: dir})
	assert.EqualValues(t, 2, restored.Pending["mails"], "the dead-lettered event and the later one")
}

// testBackupAfterARecovery takes a backup while the subscriber's checkpoints still refer to the log before a loss.
func testBackupAfterARecovery(t *testing.T, server *pgserver.Server, db *pgx.Conn) {
	_, err := db.Exec(t.Context(), "CREATE DATABASE recovered")
	require.NoError(t, err)
	live := newMailFixture(t, server, "recovered", 1)
	live.startProcessor(t.TempDir())
	live.send("", "purse/a", &schoolv1.Transfer{To: "a", Amount: 4}) // becomes a dead letter
	live.send("", "purse/b", &schoolv1.Transfer{To: "b", Amount: 1})
	store, stop := live.subscribe()
	live.expect(1)
	live.awaitNoLag()
	stop()

	_, err = store.Pool().Exec(t.Context(), `UPDATE {meta}.checkpoints SET topic_id = $1`, [16]byte{1})
	require.NoError(t, err)
	dir := t.TempDir()
	live.take(dir)

	manifests, err := readManifests(dir, 0)
	require.NoError(t, err)
	assert.Len(t, manifests[0].BeforeCut["mails"].Events, 1, "the dead letters in the backup")
}

// testRestoredDrop takes a backup while only the operations topic has a drop.
func testRestoredDrop(t *testing.T, server *pgserver.Server, db *pgx.Conn) {
	for _, name := range []string{"before_drop", "after_drop"} {
		_, err := db.Exec(t.Context(), "CREATE DATABASE "+name)
		require.NoError(t, err)
	}

	live := newMailFixture(t, server, "before_drop", 2)
	live.startProcessor(t.TempDir())
	live.send("", "purse/d", &schoolv1.Transfer{To: "a", Amount: 4}) // becomes a dead letter
	live.send("", "purse/d", &schoolv1.Transfer{To: "a", Amount: 1})
	_, stop := live.subscribe()
	poll.Until(t, "an event is blocked", func() bool { return len(live.queue.List("mails", jobs.Blocked)) == 1 })
	stop()

	dead := live.queue.List("mails", jobs.Dead)
	live.queue.Append(jobs.Drop, dead...)
	dir := t.TempDir()
	live.take(dir)

	restored := newMailFixture(t, server, "after_drop", 1)
	restored.restore(Options{Path: dir})
	restored.subscribe()
	restored.expect(1)
	dropped := restored.queue.List("mails", jobs.Dropped)
	require.Len(t, dropped, 1)
	assert.Equal(t, dead[0].ID, dropped[0].ID)
}

func (m *mailFixture) awaitNoLag() {
	poll.Until(m.t, "the subscriber has handled all events", func() bool {
		lags, _ := m.admin.Lag(m.t.Context(), consumerinfo.GroupID("", "mails", 1))
		return len(lags) == 1 && lags.Sorted()[0].Lag.Total() == 0 && len(m.queue.List("mails", jobs.Waiting)) == 0
	})
}
