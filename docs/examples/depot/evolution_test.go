//go:build integration || full

package depot_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestSplitEvent(t *testing.T) {
	want := &depotv1.Parcel{Address: "Dock 4", DeliveryDay: "Friday"}
	old := &depotv1.DeliveryChanged{Address: "Dock 4", Day: "Friday"}
	redirected := &depotv1.Redirected{Address: "Dock 4"}
	rescheduled := &depotv1.Rescheduled{Day: "Friday"}

	decidertest.Given(t, depot.Parcels, old).ThenState(want)
	decidertest.Given(t, depot.Parcels, redirected, rescheduled).ThenState(want)

	decidertest.Given(t, depot.Parcels, &depotv1.Booked{}).
		When(&depotv1.ChangeDelivery{Address: "Dock 4", Day: "Friday"}).
		Then(redirected, rescheduled)
}

func TestAddressesOfOldAndNewEvents(t *testing.T) {
	testmode.RequireServers(t)
	projectiontest.Given(t, depot.Addresses).
		When("p-1", &depotv1.DeliveryChanged{Address: "Dock 4"}, &depotv1.DeliveryChanged{Day: "Friday"}).
		When("p-2", &depotv1.DeliveryChanged{Address: "Dock 4"}, &depotv1.Redirected{Address: "Dock 5"}).
		Then("SELECT parcel, address FROM addresses ORDER BY parcel", "p-1, Dock 4", "p-2, Dock 5")
}

// The guide to splitting an event says that upcasters cannot do it.
func TestAnEventHasOnlyOneUpcaster(t *testing.T) {
	split := decider.New[*depotv1.Parcel]("parcel",
		decider.Handle(func(decider.CommandInfo, *depotv1.Parcel, *depotv1.Dispatch) (decider.Events, error) {
			return nil, nil
		}),
		decider.Ignore[*depotv1.Redirected](),
		decider.Ignore[*depotv1.Rescheduled](),
		decider.Upcast(func(old *depotv1.DeliveryChanged, _ time.Time) (*depotv1.Redirected, error) {
			return &depotv1.Redirected{Address: old.Address}, nil
		}),
		decider.Upcast(func(old *depotv1.DeliveryChanged, _ time.Time) (*depotv1.Rescheduled, error) {
			return &depotv1.Rescheduled{Day: old.Day}, nil
		}))

	require.ErrorContains(t, split.Err(), "DeliveryChanged")
}
