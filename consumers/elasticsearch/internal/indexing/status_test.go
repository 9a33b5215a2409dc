package indexing

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

func TestExternalVersion(t *testing.T) {
	versionOf := func(own, joined event.Version) (int64, error) {
		return (&row{
			Row:    elastic.Row{Version: own},
			joined: []*row{nil, {Row: elastic.Row{Version: joined}}},
		}).externalVersion()
	}

	var previous int64
	for _, step := range [][2]event.Version{{1, 0}, {1, 1}, {1, 1<<joinedBits - 1}, {2, 0}, {1<<ownBits - 1, 5}} {
		version, err := versionOf(step[0], step[1])
		require.NoError(t, err)
		assert.Greater(t, version, previous, "at %v", step)
		previous = version
	}

	for _, overflow := range [][2]event.Version{{1, 1 << joinedBits}, {1 << ownBits, 0}} {
		_, err := versionOf(overflow[0], overflow[1])
		assert.ErrorContains(t, err, "too many events")
	}
}

func TestIndexWaitsForEachOfItsLists(t *testing.T) {
	orders := &listing.List{Type: &aggregates.Type{Name: "order", Plural: "orders"}}
	buyers := &listing.List{Type: &aggregates.Type{Name: "buyer", Plural: "buyers"}}
	index := Index{List: orders, Custom: &Custom{Joins: []Join{{List: buyers}}}}
	batch := &readmodel.Batch{
		Partition: readmodel.Partition{Aggregate: "order"},
		To:        readmodel.Checkpoint{Next: 6, CommandOffset: 5},
		Events:    []event.Recorded{{Envelope: event.Envelope{Aggregate: "order", Offset: 5}}},
	}
	at := func(log string, offset int64) versionStatus {
		stored := []checkpoint{{Log: log, Next: offset + 1, Command: offset}}
		return versionStatus{number: 1, schemaVersion: orders.SchemaVersion(), checkpoints: stored}
	}
	check := func(change func(own, joined, index *versionStatus)) error {
		own := at("order", 5)
		joined := at("buyer", 3)
		indexed := at("buyer", 3)
		change(&own, &joined, &indexed)
		sources := map[string]versionStatus{"orders": own, "buyers": joined}
		return index.checkListsReady(status{own: indexed, lists: sources}, batch)
	}

	require.NoError(t, check(func(_, _, _ *versionStatus) {}))
	require.NoError(t, check(func(_, joined, _ *versionStatus) { joined.building = 2 }), "the active version continues")
	require.NoError(t, check(func(_, joined, index *versionStatus) {
		joined.building = joined.number
		index.building = index.number
	}), "a new index reads the new version of its release")
	require.NoError(t, check(func(own, _, _ *versionStatus) {
		own.checkpoints = []checkpoint{{Log: "order", Next: 9, Command: 0}}
	}), "the commands topic has been recreated")
	for name, change := range map[string]func(own, joined, index *versionStatus){
		"the row lacks the event":          func(own, _, _ *versionStatus) { *own = at("order", 4) },
		"the joined list is filled again":  func(_, joined, _ *versionStatus) { *joined = at("buyer", 2) },
		"another release has built a list": func(_, joined, _ *versionStatus) { joined.schemaVersion++ },
		"both are being rebuilt": func(_, joined, index *versionStatus) {
			joined.building = 2
			index.building = index.number
		},
	} {
		assert.ErrorIs(t, check(change), runner.ErrHeld, name)
	}
}

func TestStalledIndexIsNotSearched(t *testing.T) {
	index := Index{List: &listing.List{Type: &aggregates.Type{Name: "order", Plural: "orders"}}}
	check := func(lag int64, listAge, indexAge time.Duration) error {
		now := time.Now()
		list := versionStatus{checkpoints: []checkpoint{{Next: lag, Command: lag, UpdatedAt: now.Add(-listAge)}}}
		return index.checkUsable(status{
			now:      now,
			isFilled: true,
			own: versionStatus{
				schemaVersion: elastic.Definition,
				checkpoints:   []checkpoint{{UpdatedAt: now.Add(-indexAge)}},
			},
			lists: map[string]versionStatus{"orders": list},
		})
	}

	assert.NoError(t, check(0, time.Hour, time.Hour), "idle")
	assert.NoError(t, check(2, 0, time.Hour), "the first event after an idle hour")
	assert.NoError(t, check(maxLag, 0, 0), "busy")
	assert.ErrorIs(t, check(maxLag+1, 0, 0), errBehind)
	assert.ErrorIs(t, check(2, time.Minute, time.Hour), errBehind)
	assert.ErrorIs(t, check(maxStalledLag+1, 0, time.Minute), errBehind, "under steady traffic")
}

func TestIndexFailsUntilItAcceptsTheRefusedBatch(t *testing.T) {
	now := time.Now()
	isFailing := func(age time.Duration, stored ...checkpoint) bool {
		refused := refusedBatch{At: now.Add(-age), Log: "order", Partition: 1, Offset: 7}
		return status{now: now, refused: refused, own: versionStatus{checkpoints: stored}}.isFailing()
	}
	before := checkpoint{Log: "order", Partition: 1, Next: 7}

	assert.True(t, isFailing(0, before))
	assert.True(t, isFailing(0, before, checkpoint{Log: "order", Next: 99}), "another partition has advanced")
	assert.False(t, isFailing(0, checkpoint{Log: "order", Partition: 1, Next: 8}), "the batch has been stored")
	assert.False(t, isFailing(time.Hour, before), "nobody has tried the batch for a long time")
	assert.False(t, status{now: now}.isFailing(), "no batch has been refused")
}

func TestStreamOfADocument(t *testing.T) {
	for _, id := range []string{"o.1", "acme/o.1", "*/order/o.1", "order/o.1@3.0", "acme/order/o.1@3.0"} {
		assert.EqualValues(t, "o.1", StreamOf(id), id)
	}
}
