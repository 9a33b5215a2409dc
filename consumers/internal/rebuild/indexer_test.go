//go:build integration || full

package rebuild_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// laggingStore hides the progress of version 2 in partition 0, as if a slow process owned that partition.
type laggingStore struct {
	rebuild.Store
	hasCaughtUp atomic.Bool
	// checks and indexings count the calls for version 2.
	checks, indexings atomic.Int64
}

func (s *laggingStore) Checkpoints(ctx context.Context, version int) ([]rebuild.Checkpoint, error) {
	checkpoints, err := s.Store.Checkpoints(ctx, version)
	if version != 2 || s.hasCaughtUp.Load() {
		return checkpoints, err
	}

	s.checks.Add(1)
	return slices.DeleteFunc(checkpoints, func(c rebuild.Checkpoint) bool { return c.Partition == 0 }), err
}

func (s *laggingStore) Index(ctx context.Context, version int) error {
	if version == 2 {
		s.indexings.Add(1)
	}

	return s.Store.Index(ctx, version)
}

func TestIndexesWaitForThePartitionsOfOtherProcesses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(30)
	lagging := &laggingStore{}
	f.wrapStore = func(store rebuild.Store) rebuild.Store {
		lagging.Store = store
		return lagging
	}
	f.startProcessWith(projections(t)[0])

	await := f.rebuild("orders")
	poll.Until(t, "the driver decides", func() bool { return lagging.checks.Load()+lagging.indexings.Load() > 1 })
	require.Zero(t, lagging.indexings.Load())

	lagging.hasCaughtUp.Store(true)
	await()
	require.EqualValues(t, 1, lagging.indexings.Load())
}

// stuckStore fails to index version 1, and never finishes the second attempt.
type stuckStore struct {
	rebuild.Store
	attempts atomic.Int64
}

func (s *stuckStore) Index(ctx context.Context, version int) error {
	if version != 1 {
		return s.Store.Index(ctx, version)
	}

	if s.attempts.Add(1) > 1 {
		<-ctx.Done()
	}

	return errors.New("no space")
}

func TestAStuckIndexIsReportedAndDelaysNoRebuild(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sell(3)
	f.wrapStore = func(store rebuild.Store) rebuild.Store { return &stuckStore{Store: store} }
	driver := f.startProcessWith(projections(t)[0]).drivers["orders"]
	poll.Until(t, "it is reported", func() bool { return driver.Problem() == "cannot index version 1: no space" })

	f.rebuild("orders")()
	poll.Until(t, "the problem has ended", func() bool { return driver.Problem() == "" })
}
