package apiserver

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
)

// purchase is the outcome of a reactor's command to a customer, with a state.
func purchase(t *testing.T, f *fixture, customer string) wire.Outcome {
	t.Helper()
	state, err := f.processor.types["customer"].Codec.EncodeState(nil, &customerv1.CustomerState{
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
	f := newFixture(t)
	f.processor.follow = []wire.Outcome{purchase(t, f, "c1")}
	r := f.do(http.MethodPost, "/v1/orders/o1/place", placeBody, "Cqrs-Await", awaited, "Cqrs-Wait-For", "sql").
		want(200)
	for _, want := range []string{
		`"outcome":"accepted"`,
		`"awaited":{"aggregate":"customer","stream":"c1","type":"customer.v1.PurchaseRecorded","sequence":4,"position":"customer/2@9","data":{"order":"o1"`,
		`"state":{"id":"c1","version":4,`,
	} {
		if !strings.Contains(r.body, want) {
			t.Errorf("want %s in %s", want, r.body)
		}
	}

	if got := r.header.Get("Cqrs-Position"); got != "order/3@1, customer/2@9" {
		t.Errorf("Cqrs-Position is %q", got)
	}

	if got := wire.FormatPositions(f.models["customers"].requested); got != "order/3@1, customer/2@9" {
		t.Errorf("the read models were awaited at %q", got)
	}

	r = f.do(http.MethodPost, "/v1/orders/o1/pay", "", "Cqrs-Await", awaited, "Prefer", "return=minimal").want(200)
	if !strings.Contains(r.body, `"state":null}}`) {
		t.Errorf("with return=minimal: %s", r.body)
	}

	f.processor.follow = nil
	r = f.do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Await", awaited).want(202)
	if !strings.Contains(r.body, `"outcome":"accepted"`) || strings.Contains(r.body, "awaited") {
		t.Errorf("nothing followed: %s", r.body)
	}

	if p := f.do(http.MethodPost, "/v1/orders/o1/ship", "", "Cqrs-Await", awaited).want(409).
		problem(); p.Accepted != nil {
		t.Errorf("the command itself was rejected: %+v", p)
	}
}

// The response is the rejection of the command that followed. What it says about a stream is only for those who may
// read that.
func TestAwaitRejection(t *testing.T) {
	f := guarded(t)
	rejected := purchase(t, f, "c2")
	rejected.Kind = event.Rejected
	rejected.Code = "amount_too_large"
	rejected.Message = "the customer has spent too much"
	rejected.Events = nil
	f.processor.follow = []wire.Outcome{rejected}
	for who, detailed := range map[string]bool{"root/admin": true, "c1/customer": false} {
		id := who[:2]
		p := f.do(http.MethodPost, "/v1/orders/"+id+"/place",
			placeBody, "Cqrs-Await", awaited, "Authorization", "Bearer "+who).want(409).problem()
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
	f := guarded(t)
	f.processor.follow = []wire.Outcome{purchase(t, f, "c2"), purchase(t, f, "c1")}
	r := f.do(http.MethodPost, "/v1/orders/o1/place", placeBody, "Cqrs-Await", awaited, "Authorization",
		"Bearer c1/customer").want(200)
	if !strings.Contains(r.body, `"stream":"c1"`) || strings.Contains(r.body, `"c2"`) {
		t.Error(r.body)
	}

	f.processor.follow = f.processor.follow[:1]
	f.do(http.MethodPost, "/v1/orders/o2/place", placeBody, "Cqrs-Await", awaited, "Authorization",
		"Bearer c1/customer").want(202)
	p := f.do(http.MethodPost, "/v1/orders/o3/place", placeBody, "Cqrs-Await", "cqrsflow.bench.v1.Deposited",
		"Authorization", "Bearer c1/customer").want(400).problem()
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
	f := newFixture(t)
	f.history.snapshot = aggregates.Snapshot{State: f.processor.types["order"].Initial(), Version: 7}
	f.processor.override = acceptWithoutState
	r := f.do(http.MethodPost, "/v1/orders/o1/place", placeBody).want(200)
	if !strings.Contains(r.body, `"state":{"id":"o1","version":7`) || f.history.at.Version != 7 ||
		wire.FormatPositions(f.models["history"].requested) != "order/0@5" {
		t.Errorf("%s, read at %+v after %v", r.body, f.history.at, f.models["history"].requested)
	}

	f.models["history"].err = event.ErrUnavailable
	r = f.do(http.MethodPost, "/v1/orders/o1/place", placeBody).want(200)
	if !strings.Contains(r.body, `"state":null`) {
		t.Errorf("without the history: %s", r.body)
	}
}

// timelyHistory is the progress of a history that is up to date. Like a database, it fails after a context has ended.
type timelyHistory struct{}

func (timelyHistory) Wait(ctx context.Context, _ []event.Position) ([]event.Position, error) {
	return nil, ctx.Err()
}

// A read model that stays behind uses up the request's whole wait. The history must still be read afterwards.
func TestALateReadModelLeavesTheResponseComplete(t *testing.T) {
	newStalled := func(t *testing.T) *fixture {
		f := newFixture(t, func(c *setup) {
			c.Progress["orders_search"] = stalled{}
			c.Progress["history"] = timelyHistory{}
		})
		f.processor.override = acceptWithoutState
		return f
	}

	t.Run("the state of an awaited event", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newStalled(t)
			f.history.snapshot = aggregates.Snapshot{State: f.processor.types["customer"].Initial(), Version: 4}
			withoutState := purchase(t, f, "c1")
			withoutState.State = nil
			f.processor.follow = []wire.Outcome{withoutState}

			r := f.do(http.MethodPost, "/v1/orders/o1/pay", "", "Prefer", "wait=2",
				"Cqrs-Await", awaited, "Cqrs-Wait-For", "search").want(200)
			assert.Contains(t, r.body, `"behind":["search"]`)
			assert.Contains(t, r.body, `"state":{"id":"c1","version":4`)
		})
	})

	t.Run("the later lines of a batch", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := newStalled(t)
			f.history.snapshot = aggregates.Snapshot{State: f.processor.types["order"].Initial(), Version: 7}
			line := `{"aggregate":"order","id":"o1","command":"pay"}` + "\n"

			r := f.do(http.MethodPost, "/v1/commands", line+line,
				"Content-Type", ndjson, "Cqrs-Wait-For", "search").want(200)
			assert.Equal(t, 2, strings.Count(r.body, `"behind":["search"]`), r.body)
			assert.Equal(t, 2, strings.Count(r.body, `"state":{"id":"o1","version":7`), r.body)
		})
	})
}
