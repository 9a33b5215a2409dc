package httpapi_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// Related events name their streams, and the event that a reactor sent their command for.
func TestRelated(t *testing.T) {
	f := apitest.New(t, func(c *apitest.Setup) {
		c.Reactions = func(e *event.Envelope) []string { return []string{"to " + e.ID()} }
	})
	purchase := recorded(7, "customer.v1.PurchaseRecorded", &customerv1.PurchaseRecorded{})
	purchase.Aggregate = "customer"
	purchase.Stream = "c1"
	purchase.CausationID = "to o1/2"
	// listed after its effect, because of a clock that is slow
	f.History.StoredEvents = []readstore.Event{purchase, recorded(2, "order.v1.OrderPaid", &orderv1.OrderPaid{})}
	list := apitest.Decode[api.RelatedList](t,
		f.Do(http.MethodGet, "/v1/events?correlation=a%2Fb&cursor=x", "").Want(200).Body)
	if len(list.Items) != 2 || list.Cursor != "next" {
		t.Fatalf("%+v", list)
	}

	if got := list.Items[0]; got.Aggregate != "customer" || got.Stream != "c1" || got.Sequence != 7 ||
		got.CausedBy != "order/o1/2" || list.Items[1].CausedBy != "" {
		t.Errorf("%+v", list.Items)
	}

	if want := []string{"a/b", "x", "order", "customer", "account"}; !slices.Equal(f.History.RelatedRequest, want) {
		t.Errorf("requested %q, want %q", f.History.RelatedRequest, want)
	}

	f.History.StoredOutcome = wire.Outcome{
		Aggregate: "order",
		Stream:    "o1",
		CommandID: "c",
		Kind:      event.Rejected,
		Code:      "no",
	}
	if got := apitest.Decode[api.RelatedList](t,
		f.Do(http.MethodGet, "/v1/events?correlation=c", "").Want(200).Body).Refused; len(got) != 1 ||
		got[0].Aggregate != "order" || got[0].Stream != "o1" || got[0].Code != "no" {
		t.Errorf("rejected: %+v", got)
	}

	if r := f.Do(http.MethodGet, "/v1/events", "").Want(400); !strings.Contains(r.Body, `"correlation"`) {
		t.Error(r.Body)
	}
}

// Events of aggregates whose whole history the caller may not see are not read.
func TestRelatedOfWhatMayBeSeen(t *testing.T) {
	f := apitest.Guarded(t,
		`@id("clerks-look-back") permit (principal in Role::"clerk", action == Action::"orders.history", resource);`)
	f.As("cleo/clerk", http.MethodGet, "/v1/events?correlation=x", "").Want(200)
	if want := []string{"x", "", "order"}; !slices.Equal(f.History.RelatedRequest, want) {
		t.Errorf("requested %q, want %q", f.History.RelatedRequest, want)
	}
}

func TestTheSummaryCoversOnlyWholeHistories(t *testing.T) {
	f := apitest.Guarded(t,
		`@id("clerks-look-back") permit (principal in Role::"clerk", action == Action::"orders.history", resource);`,
		`@id("owners-look-back") permit (principal in Role::"customer", action == Action::"orders.history", resource)
			when { resource.owner == principal };`)

	ofClerk := apitest.Decode[api.EventSummary](t,
		f.As("cleo/clerk", http.MethodGet, "/v1/events/summary", "").Want(200).Body)
	assert.Equal(t, []api.AggregateTotals{{Aggregate: "order"}}, ofClerk.Totals)

	ofCustomer := f.As("ada/customer", http.MethodGet, "/v1/events/summary", "").Want(200)
	assert.JSONEq(t, `{"totals":[],"latest":[]}`, ofCustomer.Body)
	assert.NotContains(t, f.Log.String(), "msg=denied")
}
