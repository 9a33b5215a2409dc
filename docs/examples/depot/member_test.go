//go:build integration || full

package depot_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestPointsAreInOnePlace(t *testing.T) {
	decidertest.Given(t, depot.Members, &depotv1.PointsAdded{Points: 70}).
		When(&depotv1.MovePoints{}).Then(&depotv1.PointsMoved{Points: 70}).
		When(&depotv1.MovePoints{}).Then().
		When(&depotv1.AddPoints{Points: 5}).ThenRejected("points_moved")

	decidertest.Given(t, depot.Wallets).
		When(&depotv1.OpenWallet{Points: 70}).Then(&depotv1.WalletOpened{Points: 70}).
		When(&depotv1.OpenWallet{Points: 70}).Then()
}

func TestSplittingAnAggregate(t *testing.T) {
	testmode.RequireServers(t)
	const admin = "Authorization: admin"
	const remaining = "/v1/members?pointsMoved=false"
	expect(t, http.StatusOK, "POST", "/v1/members/ada/add-points", `{"points": 70}`, admin, "Cqrs-Wait-For: sql")
	require.Contains(t, expect(t, http.StatusOK, "GET", remaining, "", admin), `"ada"`)

	expect(t, http.StatusOK, "POST", "/v1/members/ada/move-points", `{}`, admin, "Cqrs-Wait-For: sql")

	cqrsflowtest.Await(t, depot.Wallets, "ada", func(w *depotv1.Wallet) bool { return w.Points == 70 })
	require.NotContains(t, expect(t, http.StatusOK, "GET", remaining, "", admin), `"ada"`)
}

func TestRepetitionsMoveNoMoney(t *testing.T) {
	t.Run("a balance that is carried over", func(t *testing.T) {
		command := &depotv1.CarryOver{From: "acme-2026-03", Cents: 100}
		decidertest.Given(t, depot.Ledgers).
			When(command).Then(&depotv1.CarriedOver{From: "acme-2026-03", Cents: 100}).
			When(command).Then()
	})

	t.Run("a second payment", func(t *testing.T) {
		decidertest.Given(t, depot.Parcels, &depotv1.Booked{}, &depotv1.Paid{Payment: "first"}).
			When(&depotv1.Pay{Payment: "second"}).Then(&depotv1.Overpaid{Payment: "second"}).
			When(&depotv1.Pay{Payment: "second"}).Then()
	})
}
