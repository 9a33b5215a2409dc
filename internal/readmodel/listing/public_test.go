package listing_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestAPublicListNamesItsPersonalFields(t *testing.T) {
	contactOf := func(name func(*hotelv1.Booking) string) decider.Option {
		return decider.View(func(b *hotelv1.Booking) *hotelv1.Contact { return &hotelv1.Contact{Name: name(b)} })
	}
	copied := contactOf(func(b *hotelv1.Booking) string { return strings.ToUpper(b.GetContact().GetName()) })
	for name, c := range map[string]struct {
		options []decider.Option
		public  []string
		refused string
	}{
		"the state":           {refused: `"companions.name", "contact", "rooms.value.name";`},
		"some fields":         {public: []string{"companions.name", "rooms", "contcat"}, refused: `from "contact";`},
		"all fields":          {public: []string{"companions.name", "rooms", "contact"}},
		"a view without them": {options: []decider.Option{contactOf((*hotelv1.Booking).GetGuestId)}},
		"an unmarked copy":    {options: []decider.Option{copied}, refused: `from "name";`},
		"a named copy":        {options: []decider.Option{copied}, public: []string{"name"}},
		"a view that cannot be tried": {
			options: []decider.Option{contactOf(func(*hotelv1.Booking) string { panic("not realistic") })},
			refused: `"name", "phone"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			typ := aggregates.MustTypeOf(hotel.Bookings.With(c.options...))
			_, err := listing.New(typ, listing.Options{Public: true, PublicFields: c.public})
			if c.refused == "" {
				require.NoError(t, err)
				return
			}

			require.ErrorIs(t, err, event.ErrConfig)
			assert.ErrorContains(t, err, c.refused)
		})
	}
}
