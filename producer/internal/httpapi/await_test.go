package httpapi_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// purchase is the outcome of a reactor's command to a customer, with a state.
func purchase(t *testing.T, f *apitest.Fixture, customer string) wire.Outcome {
	t.Helper()
	state, err := f.Processor.Types["customer"].Codec.EncodeState(nil, &customerv1.CustomerState{
		OrderIds: []string{"o1"},
		Orders:   1,
	})
	if err != nil {
		t.Fatal(err)
	}

	return wire.Outcome{
		Bodies:    []wire.Body{{ContentType: "application/json", Data: []byte(`{"order":"o1"}`)}},
		Aggregate: "customer",
		Stream:    event.StreamID(customer),
		CommandID: "reaction",
		Kind:      event.Accepted,
		Version:   4,
		State:     state,
		Events:    []event.Ref{{Type: "customer.v1.PurchaseRecorded", Version: 4}},
		Position:  event.Position{Aggregate: "customer", Partition: 2, Offset: 9},
	}
}

const awaited = "customer.v1.PurchaseRecorded"

func TestAwait(t *testing.T) {
	f := apitest.New(t)
	f.Processor.Follow = []wire.Outcome{purchase(t, f, "c1")}
	r := f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Cqrs-Await", awaited, "Cqrs-Wait-For", "sql").
		Want(200)
	for _, want := range []string{
		`"outcome":"accepted"`,
		`"awaited":{"aggregate":"customer","stream":"c1","type":"customer.v1.PurchaseRecorded","sequence":4,"position":"customer/2@9","data":{"order":"o1"`,
		`"state":{"id":"c1","version":4,`,
	} {
		if !strings.Contains(r.Body, want) {
			t.Errorf("want %s in %s", want, r.Body)
		}
	}

	if got := r.Header.Get("Cqrs-Position"); got != "order/3@1, customer/2@9" {
		t.Errorf("Cqrs-Position is %q", got)
	}

	if got := wire.FormatPositions(f.Models["customers"].Requested); got != "order/3@1, customer/2@9" {
		t.Errorf("the read models were awaited at %q", got)
	}

	r = f.Do(http.MethodPost, "/v1/orders/o1/pay", "", "Cqrs-Await", awaited, "Prefer", "return=minimal").Want(200)
	if !strings.Contains(r.Body, `"state":null}}`) {
		t.Errorf("with return=minimal: %s", r.Body)
	}

	f.Processor.Follow = nil
	r = f.Do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Await", awaited).Want(202)
	if !strings.Contains(r.Body, `"outcome":"accepted"`) || strings.Contains(r.Body, "awaited") {
		t.Errorf("nothing followed: %s", r.Body)
	}

	if p := f.Do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Await", awaited).Want(409).
		Problem(); p.Accepted != nil {
		t.Errorf("the command itself was rejected: %+v", p)
	}
}

// The response is the rejection of the command that followed. What it says about a stream is only for those who may
// read that.
func TestAwaitRejection(t *testing.T) {
	f := apitest.Guarded(t)
	rejected := purchase(t, f, "c2")
	rejected.Kind = event.Rejected
	rejected.Code = "amount_too_large"
	rejected.Message = "the customer has spent too much"
	rejected.Events = nil
	f.Processor.Follow = []wire.Outcome{rejected}
	for who, detailed := range map[string]bool{"root/admin": true, "c1/customer": false} {
		id := who[:2]
		p := f.Do(http.MethodPost, "/v1/orders/"+id+"/place",
			apitest.PlaceBody, "Cqrs-Await", awaited, "Authorization", "Bearer "+who).Want(409).Problem()
		if p.Accepted == nil || p.Accepted.Version != 1 {
			t.Errorf("%s does not learn that the command was accepted: %+v", who, p)
		}

		if got := p.Code == "amount_too_large" && p.State != nil; got != detailed {
			t.Errorf("%s gets %+v", who, p)
		}
		if !detailed && (p.Code != "rejected" || p.CommandID != "" || strings.Contains(p.Detail, "spent")) {
			t.Errorf("%s learns too much: %+v", who, p)
		}
	}
}

// Events of streams that the caller may not read do not end the wait, and types of which they may read none do not
// exist.
func TestAwaitSeesOnlyWhatTheCallerMayRead(t *testing.T) {
	f := apitest.Guarded(t)
	f.Processor.Follow = []wire.Outcome{purchase(t, f, "c2"), purchase(t, f, "c1")}
	r := f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody, "Cqrs-Await", awaited, "Authorization",
		"Bearer c1/customer").Want(200)
	if !strings.Contains(r.Body, `"stream":"c1"`) || strings.Contains(r.Body, `"c2"`) {
		t.Error(r.Body)
	}

	f.Processor.Follow = f.Processor.Follow[:1]
	f.Do(http.MethodPost, "/v1/orders/o2/place", apitest.PlaceBody, "Cqrs-Await", awaited, "Authorization",
		"Bearer c1/customer").Want(202)
	p := f.Do(http.MethodPost, "/v1/orders/o3/place", apitest.PlaceBody, "Cqrs-Await", "cqrsflow.bench.v1.Deposited",
		"Authorization", "Bearer c1/customer").Want(400).Problem()
	if !strings.Contains(p.Detail, awaited) || strings.HasSuffix(p.Detail, "cqrsflow.bench.v1.Deposited") {
		t.Errorf("%s", p.Detail)
	}
}

// acceptWithoutState accepts a command at version 7, with an outcome that lacks the state.
func acceptWithoutState(c wire.Command, aggregate, _ string, _ []byte) (wire.Outcome, error) {
	return wire.Outcome{
		Aggregate: aggregate,
		Stream:    c.Stream,
		CommandID: c.ID,
		Kind:      event.Accepted,
		Version:   7,
		Position:  event.Position{Aggregate: aggregate, Offset: 5},
	}, nil
}

// A state that is too large for an outcome is read from the history.
func TestLargeState(t *testing.T) {
	f := apitest.New(t)
	f.History.Snapshot = aggregates.Snapshot{State: f.Processor.Types["order"].Initial(), Version: 7}
	f.Processor.Override = acceptWithoutState
	r := f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody).Want(200)
	if !strings.Contains(r.Body, `"state":{"id":"o1","version":7`) || f.History.StateAt.Version != 7 ||
		wire.FormatPositions(f.Models["history"].Requested) != "order/0@5" {
		t.Errorf("%s, read at %+v after %v", r.Body, f.History.StateAt, f.Models["history"].Requested)
	}

	f.Models["history"].Err = event.ErrUnavailable
	r = f.Do(http.MethodPost, "/v1/orders/o1/place", apitest.PlaceBody).Want(200)
	if !strings.Contains(r.Body, `"state":null`) {
		t.Errorf("without the history: %s", r.Body)
	}
}

// timelyHistory is the progress of a history that is up to date. Like a database, it fails after a context has ended.
type timelyHistory struct{}

func (timelyHistory) Wait(ctx context.Context, _ []event.Position) ([]event.Position, error) {
	return nil, ctx.Err()
}

// A read model that stays behind uses up the request's whole wait. The history must still be read afterwards.
func TestALateReadModelLeavesTheResponseComplete(t *testing.T) {
	newStalled := func(t *testing.T) *apitest.Fixture {
		f := apitest.New(t, func(c *apitest.Setup) {
			c.Progress["orders_search"] = apitest.Stalled{}
			c.Progress["history"] = timelyHistory{}
		})
		f.Processor.Override = acceptWithoutState
		return f
	}

	t.Run("the state of an awaited event", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newStalled(t)
			f.History.Snapshot = aggregates.Snapshot{State: f.Processor.Types["customer"].Initial(), Version: 4}
			withoutState := purchase(t, f, "c1")
			withoutState.State = nil
			f.Processor.Follow = []wire.Outcome{withoutState}

			r := f.Do(http.MethodPost, "/v1/orders/o1/pay", "", "Prefer", "wait=2",
				"Cqrs-Await", awaited, "Cqrs-Wait-For", "search").Want(200)
			assert.Contains(t, r.Body, `"behind":["search"]`)
			assert.Contains(t, r.Body, `"state":{"id":"c1","version":4`)
		})
	})

	t.Run("the later lines of a batch", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newStalled(t)
			f.History.Snapshot = aggregates.Snapshot{State: f.Processor.Types["order"].Initial(), Version: 7}
			line := `{"aggregate":"order","id":"o1","command":"pay"}` + "\n"

			r := f.Do(http.MethodPost, "/v1/commands", line+line,
				"Content-Type", apitest.NDJSON, "Cqrs-Wait-For", "search").Want(200)
			assert.Equal(t, 2, strings.Count(r.Body, `"behind":["search"]`), r.Body)
			assert.Equal(t, 2, strings.Count(r.Body, `"state":{"id":"o1","version":7`), r.Body)
		})
	})
}
