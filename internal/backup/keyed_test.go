//go:build integration || full

package backup

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	"github.com/cqrsflow/cqrsflow/topology"
)

// backUpPurses returns a backup of the purses "k0:a" to "k7:a", in which the credit for one transfer is pending.
func backUpPurses(t *testing.T, options ...decider.Option) Options {
	live := newFixture(t, 2, saga.Parts(false, options...))
	live.startProcessor(t.TempDir())
	for i := range 8 {
		live.send("", fmt.Sprintf("purse/k%d:a", i), &schoolv1.OpenWallet{})
	}

	_, stopReactor := live.startReactor()
	live.send("", "purse/k0:a", &schoolv1.Transfer{To: "k1:a", Amount: 1})
	live.awaitEvents(1, &schoolv1.Credited{})
	stopReactor()
	live.send("last", "purse/k0:a", &schoolv1.Transfer{To: "k2:a", Amount: 2})

	dir := t.TempDir()
	live.take(dir)
	return Options{Path: dir}
}

func TestRestoreIntoAKeyedBoundary(t *testing.T) {
	t.Parallel()
	keyed := decider.KeyedBoundary("bank")
	for name, former := range map[string][]decider.Option{"from a keyed boundary": {keyed}, "from no boundary": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const partitions = 5
			restored := newFixture(t, partitions, saga.Parts(false, keyed))
			restored.restore(backUpPurses(t, former...))
			restored.startProcessor(t.TempDir())
			restored.startReactor()
			restored.awaitEvents(2, &schoolv1.Credited{})

			repeated := restored.send("last", "purse/k0:a", &schoolv1.Transfer{To: "k2:a", Amount: 2})
			assert.True(t, repeated.Replayed)
			for _, e := range restored.events() {
				assert.Equal(t, topology.PartitionOf("*/"+e.Stream.PartitionKey(), partitions), e.Partition, e.Stream)
			}
		})
	}
}

func TestRestoreRemovesAPartitionKey(t *testing.T) {
	t.Parallel()
	restored := newFixture(t, 2, saga.Parts(false, decider.Boundary("bank")))
	restored.restore(backUpPurses(t, decider.KeyedBoundary("bank")))
	restored.startProcessor(t.TempDir())
	require.EqualValues(t, 5, restored.send("", "purse/k0:a", &schoolv1.OpenWallet{}).Version)
}

func TestRestoreDoesNotAddAPartitionKey(t *testing.T) {
	t.Parallel()
	restored := newFixture(t, 2, saga.Parts(false, decider.KeyedBoundary("branches")))
	restored.assertRestoreFails(backUpPurses(t, decider.Boundary("bank")), event.ErrConfig, "cannot add one")
}
