//go:build integration || full

package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestDevResetDeletesOnlyItsOwnSearchIndexes(t *testing.T) {
	d := newHotelDev(t)
	search := elastictest.New(t)
	runUntilIndexes := func(count int, args ...string) []string {
		d.use(cqrsflow.Aggregate(hotel.Bookings, cqrsflow.List(), cqrsflow.Search()), cqrsflow.Aggregate(hotel.Guests),
			personaldata.Part(), elasticsearch.Part())
		d.start(append(args, "--elasticsearch-url", search.URL)...)
		defer d.shutDown()
		poll.Until(t, "the index exists", func() bool { return len(search.Names()) >= count })
		return search.Names()
	}
	ownDir := d.dir
	d.dir = t.TempDir()
	ofNeighbour := runUntilIndexes(1)
	d.dir = ownDir
	before := runUntilIndexes(2)

	after := runUntilIndexes(2, "--reset")

	require.Subset(t, after, ofNeighbour)
	require.NotSubset(t, after, before)
}
