package service_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/searchtest"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// One release hides the personal data of a list and makes the list public. The old rows still have that data.
func TestAPublicListDoesNotShowThePersonalDataOfOldRows(t *testing.T) {
	t.Parallel()
	old := searchtest.New(t, pgtest.URL(t), aggregates.MustTypeOf(hotel.Bookings),
		listing.Options{List: []string{"contact.name"}, Search: []string{}})
	_, err := old.Store.Pool().Exec(t.Context(), `INSERT INTO `+old.Store.Pool().Version("bookings", 1)+`.states
		(id, snapshot, version, state, words, bytes, created_at, updated_at)
		VALUES ('b-1', '', 1, '{"guestId": "g-1", "contact": {"name": "Dora"}}', 'dora', 50, now(), now())`)
	require.NoError(t, err)

	typ := aggregates.MustTypeOf(hotel.Bookings.With(decider.View(func(b *hotelv1.Booking) *hotelv1.Booking {
		return &hotelv1.Booking{GuestId: b.GetGuestId()}
	})))
	definition, err := listing.New(typ, listing.Options{
		List:         []string{"contact.name"},
		Search:       []string{},
		Version:      new(2),
		Public:       true,
		PublicFields: []string{"companions", "rooms", "contact"},
	})
	require.NoError(t, err)

	list := service.List{List: definition, States: readstore.NewStates(old.Store.Pool(), definition)}
	recorded := &history{states: map[event.StreamID]aggregates.Snapshot{
		"b-1": {State: &hotelv1.Booking{GuestId: "g-1", Contact: &hotelv1.Contact{Name: "Dora"}}},
	}}
	service := service.New(service.Config{
		Guard:    access.NewGuard(access.Config{}),
		History:  recorded,
		Progress: map[string]readstore.Progress{definition.Name(): recorded},
	})

	found, err := service.Rows(t.Context(), reads.Request{}, list, reads.ListQuery{Limit: 1})
	require.NoError(t, err)
	require.Len(t, found.Items, 1)
	assert.JSONEq(t, `{"guestId": "g-1"}`, string(found.Items[0].JSON))

	for _, q := range []reads.ListQuery{
		{Limit: 1, Search: "dora"},
		{Limit: 1, Facets: []string{"contact.name"}},
		{Limit: 1, Sort: "contact.name"},
	} {
		_, err = service.Rows(t.Context(), reads.Request{}, list, q)
		assert.ErrorIs(t, err, event.ErrUnavailable, "%+v", q)
	}
}
