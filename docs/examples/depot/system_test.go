//go:build integration || full

package depot_test

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/query"
)

// refreshes counts the calls by the worker.
var refreshes atomic.Int64

func TestMain(m *testing.M) {
	worker := depot.TariffWorker(func(context.Context) error {
		refreshes.Add(1)
		return nil
	})
	parts := slices.Concat(depot.Parts(config), depot.PartnerParts(), depot.MemberParts())
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: authenticate}, append(parts, worker)...)
}

// authenticate accepts the header "Authorization: admin". All other callers are anonymous.
func authenticate(r *http.Request) (principal.Principal, error) {
	if r.Header.Get("Authorization") != "admin" {
		return principal.Principal{}, nil
	}

	return principal.Principal{Kind: principal.User, ID: "grace", Roles: []string{"admin"}}, nil
}

// expect sends a request, checks the status of the response, and returns its body. Headers are "Name: value".
func expect(t *testing.T, status int, method, path, body string, headers ...string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, cqrsflowtest.Start(t).URL+path,
		strings.NewReader(body))
	require.NoError(t, err)

	request.Header.Set("Content-Type", "application/json")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}

	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	require.Equal(t, status, response.StatusCode, "the response is %s", text)
	return string(text)
}

// book books a parcel, and waits until queries find it.
func book(t *testing.T, id event.StreamID) {
	t.Helper()
	_, err := cqrsflowtest.Client(t, depot.Parcels).Do(t.Context(), id, &depotv1.Book{Zone: "domestic"})
	require.NoError(t, err)
	cqrsflowtest.Await(t, depot.Parcels, id, func(p *depotv1.Parcel) bool { return p.Status == "booked" })
}

func TestPricing(t *testing.T) {
	testmode.RequireServers(t)
	for _, tc := range []struct {
		name, body string
		status     int
		want       string
	}{
		{"a caller cannot set the price", `{"zone": "domestic", "priceCents": 1}`, 422, "priceCents"},
		{"an unknown zone is rejected", `{"zone": "moon"}`, 422, "zone_unknown"},
		{"an outage can be retried", `{"zone": "offline"}`, 503, "unavailable"},
		{"the price is filled in", `{"zone": "domestic"}`, 200, `"priceCents":490`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := expect(t, tc.status, "POST", "/v1/parcels/priced/book", tc.body, "Authorization: admin")
			require.Contains(t, got, tc.want)
		})
	}
}

func TestLabel(t *testing.T) {
	testmode.RequireServers(t)
	book(t, "labelled")

	require.Contains(t, expect(t, 200, "GET", "/v1/labels/labelled", "", "Authorization: admin"), "Parcel labelled")
	require.JSONEq(t, `{"status":"booked"}`, expect(t, 200, "GET", "/v1/statuses/labelled", "", "Authorization: admin"))
	expect(t, 404, "GET", "/v1/labels/missing", "", "Authorization: admin")
	expect(t, 401, "GET", "/v1/labels/labelled", "")
}

func TestPricesArePublic(t *testing.T) {
	testmode.RequireServers(t)
	booked, err := cqrsflowtest.Client(t, depot.Parcels).Do(t.Context(), "cheap", &depotv1.Book{Zone: "domestic"})
	require.NoError(t, err)

	got := expect(t, 200, "GET", "/v1/prices", "", "Cqrs-After: "+booked.Position.String())
	require.JSONEq(t, `{"domestic": 490}`, got)
}

func TestTracking(t *testing.T) {
	testmode.RequireServers(t)
	book(t, "tracked")
	book(t, "neighbour")
	link := depot.TrackingLink(config.LinkSecret, "tracked")

	t.Run("the link shows only the public fields", func(t *testing.T) {
		require.JSONEq(t, `{"status": "booked", "depot": ""}`, expect(t, 200, "GET", link, ""))
	})

	t.Run("other links do not reveal whether a parcel exists", func(t *testing.T) {
		for _, path := range []string{
			"/track/tracked",
			"/track/missing",
			strings.Replace(link, "tracked", "neighbour", 1),
			depot.TrackingLink([]byte("guessed"), "tracked"),
		} {
			require.Contains(t, expect(t, 404, "GET", path, ""), "link_invalid", path)
		}
	})

	t.Run("the built-in API still needs a login", func(t *testing.T) {
		expect(t, 401, "GET", "/v1/parcels/tracked", "")
	})
}

func TestPaymentWebhook(t *testing.T) {
	testmode.RequireServers(t)
	book(t, "paid")
	deliver := func(t *testing.T, status int, secret []byte, body string) {
		t.Helper()
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(body))
		expect(t, status, "POST", "/webhooks/payments", body, fmt.Sprintf("X-Signature: %x", mac.Sum(nil)))
	}

	t.Run("a forged signature is rejected", func(t *testing.T) {
		deliver(t, 401, []byte("guessed"), `{"id": "pay-0", "parcel": "paid"}`)
	})

	t.Run("a payment that has come too early must be delivered again", func(t *testing.T) {
		deliver(t, 409, config.WebhookSecret, `{"id": "pay-3", "parcel": "missing"}`)
	})

	t.Run("only the first payment counts", func(t *testing.T) {
		deliver(t, 200, config.WebhookSecret, `{"id": "pay-1", "parcel": "paid"}`)
		deliver(t, 200, config.WebhookSecret, `{"id": "pay-1", "parcel": "paid"}`)
		deliver(t, 200, config.WebhookSecret, `{"id": "pay-2", "parcel": "paid"}`)

		// This repetition has another idempotency key, like a delivery after the deduplication window.
		result, err := cqrsflowtest.Client(t, depot.Parcels).Do(t.Context(), "paid", &depotv1.Pay{Payment: "pay-1"})
		require.NoError(t, err)
		require.EqualValues(t, 3, result.Version, "want Booked, Paid and Overpaid")
		require.Equal(t, "pay-1", result.State.Payment)
		require.Equal(t, []string{"pay-2"}, result.State.ExtraPayments)
	})
}

func TestNightlyDispatch(t *testing.T) {
	testmode.RequireServers(t)
	book(t, "p-3")
	_, err := cqrsflowtest.Client(t, depot.Parcels).Do(t.Context(), "p-3", &depotv1.Pay{Payment: "pay-4"})
	require.NoError(t, err)

	cqrsflowtest.AwaitIdle(t) // the job reads a list
	cqrsflowtest.Advance(t, 25*time.Hour)
	cqrsflowtest.Await(t, depot.Parcels, "p-3", func(p *depotv1.Parcel) bool { return p.Status == "dispatched" })
}

func TestScansAndArrivals(t *testing.T) {
	testmode.RequireServers(t)
	book(t, "p-1")

	cqrsflowtest.Produce(t, "logistics.scans", "p-1", depot.ScanRecord{ScanID: "s-1", Parcel: "p-1", Depot: "Kiel"})
	cqrsflowtest.Await(t, depot.Parcels, "p-1", func(p *depotv1.Parcel) bool { return p.Depot == "Kiel" })

	cqrsflowtest.Produce(t, "logistics.scans", "p-2", "not JSON")
	reason := cqrsflowtest.AwaitDeadLetter(t, "scans", "p-2")

	require.Contains(t, reason, "invalid character")

	records := cqrsflowtest.AwaitRecords(t, "public.arrivals", "p-1", 1)
	require.JSONEq(t, `{"parcel": "p-1", "depot": "Kiel"}`, string(records[0].Value))
}

func TestBackdatedReversal(t *testing.T) {
	testmode.RequireServers(t)
	ctx := t.Context()
	ledgers := cqrsflowtest.Client(t, depot.Ledgers)
	chargedAt := time.Date(2026, time.March, 2, 9, 0, 0, 0, time.UTC)

	backdated := producer.WithTime(chargedAt)

	wrong, err := ledgers.Do(ctx, "acme-2026-03", &depotv1.Charge{Id: "c-1", Cents: 4900}, backdated)
	require.NoError(t, err)

	reader := cqrsflowtest.Read(t, depot.Ledgers)
	before, err := reader.State(ctx, "acme-2026-03", query.After(wrong.Position))
	require.NoError(t, err)

	cqrsflowtest.Advance(t, time.Second)
	reversal := &depotv1.Reverse{Charge: "c-1", Reason: "wrong tariff"}
	result, err := ledgers.Do(ctx, "acme-2026-03", reversal, backdated)

	require.NoError(t, err)

	effective, err := reader.State(ctx, "acme-2026-03", query.After(result.Position), query.EffectiveAt(chargedAt))
	require.NoError(t, err)
	require.Zero(t, effective.State.BalanceCents, "the effective state includes the reversal")

	recorded, err := reader.State(ctx, "acme-2026-03", query.RecordedAt(before.Updated))
	require.NoError(t, err)
	require.EqualValues(t, 4900, recorded.State.BalanceCents, "the recorded state includes only the mistake")
}

func TestClosingTheBooks(t *testing.T) {
	testmode.RequireServers(t)
	ctx := t.Context()
	ledgers := cqrsflowtest.Client(t, depot.Ledgers)
	for _, id := range []event.StreamID{"beta-2026-03", "beta-2026-04"} {
		_, err := ledgers.Do(ctx, id, &depotv1.Charge{Id: "c-1", Cents: 490})
		require.NoError(t, err)
	}

	_, carried, err := ledgers.Await(ctx, "beta-2026-03", &depotv1.Close{Next: "beta-2026-04"},
		[]string{"depot.v1.CarriedOver"})

	require.NoError(t, err)

	april, err := ledgers.State(carried)
	require.NoError(t, err)
	require.EqualValues(t, 980, april.BalanceCents)

	late, err := ledgers.Do(ctx, "beta-2026-03", &depotv1.Charge{Id: "c-2", Cents: 490})
	require.ErrorContains(t, err, "is closed")
	require.Empty(t, late.State.Charges)
}

func TestTariffWorker(t *testing.T) {
	testmode.RequireServers(t)
	cqrsflowtest.Start(t)
	require.Eventually(t, func() bool { return refreshes.Load() > 0 }, time.Minute, 50*time.Millisecond)
}

func TestLocations(t *testing.T) {
	records, err := depot.Locations.Records(&event.Recorded{
		Envelope: event.Envelope{Stream: "p-1"},
		Body:     &depotv1.Scanned{Depot: "Kiel"},
	})

	require.NoError(t, err)
	require.Len(t, records, 1)
	require.Equal(t, "Kiel", string(records[0].Value))
}
