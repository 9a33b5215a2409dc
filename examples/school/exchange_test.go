//go:build integration || full

package school_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
)

// setRate sets an exchange rate, and waits until queries see it.
func setRate(t *testing.T, currency event.StreamID, cents int32) {
	t.Helper()
	_, err := cqrsflowtest.Client(t, school.Rates).Do(t.Context(), currency, &schoolv1.SetRate{Cents: cents})
	require.NoError(t, err)
	cqrsflowtest.Await(t, school.Rates, currency, func(rate *schoolv1.Rate) bool { return rate.Cents == cents })
}

func TestExchange(t *testing.T) {
	testmode.RequireServers(t)

	cashier := cqrsflowtest.AsUser(t, "bureau/cashier", "admin")
	wallets := cqrsflowtest.Client(t, school.Wallets)
	_, err := wallets.Do(cashier, "ada", &schoolv1.OpenWallet{})
	require.NoError(t, err)

	setRate(t, "GBP", 120)
	tenPounds := &schoolv1.Exchange{Currency: "GBP", Units: 10}
	atDesk := producer.WithMetadata(event.Metadata{"desk": "london"})
	first, err := wallets.Do(cashier, "ada", tenPounds, producer.WithID("receipt-1"), atDesk)
	require.NoError(t, err)
	require.EqualValues(t, 1200, first.State.Balance)

	t.Run("the event has the metadata", func(t *testing.T) {
		call(t, "ada@bureau", "GET /v1/wallets/ada/events", "Cqrs-After: "+first.Position.String()).
			is(t, http.StatusOK, `"metadata":{"desk":"london"}`)
	})

	t.Run("a retry after the rate has changed is a repetition", func(t *testing.T) {
		setRate(t, "GBP", 130)
		retry, err := wallets.Do(cashier, "ada", tenPounds, producer.WithID("receipt-1"))
		require.NoError(t, err)
		require.True(t, retry.Replayed)
		require.EqualValues(t, 1200, retry.State.Balance)
	})

	t.Run("a caller cannot choose the rate", func(t *testing.T) {
		call(t, "admin@bureau", `POST /v1/wallets/ada/exchange {"currency": "GBP", "units": 1, "rate": 999}`).
			is(t, http.StatusUnprocessableEntity, `"field":"rate"`)
	})

	t.Run("an unknown currency is rejected", func(t *testing.T) {
		call(t, "admin@bureau", `POST /v1/wallets/ada/exchange {"currency": "XXX", "units": 1}`).
			is(t, http.StatusUnprocessableEntity, `"code":"currency_unknown"`)
	})
}
