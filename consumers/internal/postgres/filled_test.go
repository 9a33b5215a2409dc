package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestAVersionThatIsBeingEmptiedIsNotMarkedAsFilled(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	store, sink := open(t, words{})
	v := versions(t, store, words{})
	targets := []runner.End{{Partition: partition, End: 10}}
	isFilled := func() bool {
		all, err := v.Versions(ctx)
		require.NoError(t, err)
		return all[0].IsFilled
	}
	countWaiting := func() int {
		const sql = `SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock'`
		return count(t, store, sql)
	}
	apply(t, session(t, sink), batch(0, 10, wordEvent("a", 1, "one")))

	// This lock stops the reset before it has deleted the checkpoints.
	blocker, err := store.Pool().Begin(ctx)
	require.NoError(t, err)
	defer func() { _ = blocker.Rollback(ctx) }()
	_, err = blocker.Exec(ctx, store.SQL(`SELECT FROM {meta}.checkpoints FOR SHARE`))
	require.NoError(t, err)

	results := make(chan error, 2)
	go func() { results <- store.Reset(ctx, words{}, 1) }()
	poll.Until(t, "the reset waits", func() bool { return countWaiting() == 1 })
	go func() { results <- v.MarkFilled(ctx, 1, targets) }()
	poll.Until(t, "MarkFilled waits or has returned", func() bool { return countWaiting()+len(results) == 2 })
	require.NoError(t, blocker.Rollback(ctx))
	require.NoError(t, <-results)
	require.NoError(t, <-results)
	assert.False(t, isFilled())

	apply(t, session(t, sink), batch(0, 10, wordEvent("a", 1, "one")))
	require.NoError(t, v.MarkFilled(ctx, 1, targets))
	assert.True(t, isFilled())
}
