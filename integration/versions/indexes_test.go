//go:build integration || full

package versions_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/elastictest"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestChangedIndexesAreRefused(t *testing.T) {
	server := elastictest.New(t)
	withIndexes := func(version int, describe func(guest string, cents int64) elasticsearch.Object) release {
		const definition = `{"mappings": {"properties": {"cents": {"type": "long"}}}}`
		ofEvent := func(_ *event.Recorded, e *hotelv1.Booked) []elasticsearch.Object {
			return []elasticsearch.Object{describe(e.GuestId, e.PriceCents)}
		}

		// The guest "b-1" stands for a booking that another one refers to.
		var r release
		referred := elasticsearch.Join[*hotelv1.Booking](r.aggregate(), "guestId")
		ofState := func(source *elasticsearch.Source, view *hotelv1.Booking) any {
			return describe(view.GuestId, referred.Get(source).GetPriceCents())
		}
		ofEvents := elasticsearch.Index{Name: "of_events", Version: version, Definition: definition}
		ofEvents.Documents = elasticsearch.FromEvents(elasticsearch.On(ofEvent))
		ofStates := elasticsearch.Index{Name: "of_states", Version: version, Definition: definition}
		ofStates.Documents = elasticsearch.From(r.aggregate(), ofState, referred)
		r.more = []cqrsflow.Part{elasticsearch.Config{URL: []string{server.URL}}.Part(ofEvents, ofStates)}
		return r
	}
	original := func(guest string, cents int64) elasticsearch.Object {
		return elasticsearch.Object{"guest": guest, "cents": cents}
	}
	withoutGuest := func(_ string, cents int64) elasticsearch.Object { return elasticsearch.Object{"cents": cents} }
	doubled := func(guest string, cents int64) elasticsearch.Object { return original(guest, 2*cents) }

	s := newSystem(t)
	first := s.mustStart(withIndexes(1, original))
	first.send("b-1", book("ada", 100))
	first.send("b-2", book("b-1", 250))
	first.awaitReadModels(2)
	first.stop()

	const remedy = " computes other values for 2 of 2 compared documents: raise its Version, which is 1"
	requireRefusal(t, s.migrate(withIndexes(1, doubled)),
		"of_events"+remedy, "booking/b-2@1.0: cents 250 → 500",
		"of_states computes other values for 1 of 2", "booking/b-2: cents")
	requireRefusal(t, s.migrate(withIndexes(1, withoutGuest)),
		"of_events"+remedy, "of_states"+remedy, ": guest")
	require.NoError(t, s.migrate(withIndexes(1, original)))
	assert.Contains(t, s.log(), "the index of_events: 2 documents")
	assert.Contains(t, s.log(), "the index of_states: 2 documents")
	assert.NotContains(t, s.log(), "Left out")
	require.NoError(t, s.migrate(withIndexes(2, doubled)))

	// That release is cancelled.
	require.NoError(t, s.migrate(withIndexes(2, withoutGuest)))
	assert.Contains(t, s.log(), "consumer=of_events version=2")
	s.mustStart(withIndexes(2, withoutGuest))
	s.await(`SELECT count(*) = 2 FROM cqrsflow_meta.consumers WHERE consumer LIKE 'of%' AND active_version > 2`)
	require.NoError(t, s.migrate(withIndexes(2, withoutGuest)))
	assert.Contains(t, s.log(), "the index of_states: 2 documents")
}
