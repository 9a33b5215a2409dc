package topology

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

var boundaries = map[string]Layout{
	"school": {Members: []string{"course", "student"}},
	"bank":   {Members: []string{"account"}, Tenants: true},
}

func TestEachLogGetsItsNumberOfPartitions(t *testing.T) {
	cfg := Config{
		Partitions:    3,
		LogPartitions: map[string]int32{"order": 5, "user": 2},
		BuiltIn:       []string{"user", "experiment"},
		Layouts:       boundaries,
		Replication:   1,
	}
	want := map[string]int32{"order": 5, "customer": 3, "user": 2, "experiment": 1, "school": 1, "bank": 3}
	_, top := appliedTopology(t, cfg, slices.Sorted(maps.Keys(want))...)

	found, err := top.Check(testContext(t))
	require.NoError(t, err)
	for log, count := range want {
		require.Equal(t, count, found[log].Partitions, log)
	}

	plan, err := top.Plan(testContext(t))
	require.NoError(t, err)
	require.Empty(t, plan.Problems)
}

func TestNoTopicIsCreatedWhileAnEntryHasNoEffect(t *testing.T) {
	client := startCluster(t)
	for name, want := range map[string]string{
		"orders":  "no such aggregate type or boundary; it has order, school, bank",
		"account": "the log of the boundary bank",
		"school":  "a boundary without tenants uses only one partition",
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{LogPartitions: map[string]int32{name: 4}, Layouts: boundaries, Replication: 1}
			_, err := New(client, cfg, []string{"order", "school", "bank"}).Plan(testContext(t))
			checkError(t, err, event.ErrConfig, want)
		})
	}
}

func TestEntryOfANewerReleaseDoesNotPreventARollback(t *testing.T) {
	cfg := Config{LogPartitions: map[string]int32{"invoice": 4}, Replication: 1}
	client, _ := appliedTopology(t, cfg, "order", "invoice")

	plan, err := New(client, cfg, []string{"order"}).Plan(testContext(t))
	require.NoError(t, err)
	require.Len(t, plan.Problems, 1)
	require.Equal(t, Note, plan.Problems[0].Level)
}
