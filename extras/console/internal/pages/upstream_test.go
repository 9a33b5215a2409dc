package pages_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPagesWaitForThePositionOfTheRequest(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/orders"] = `{"items":[]}`

	request := httptest.NewRequest(http.MethodGet, "/console/lists/order", nil)
	request.Header.Set("Cqrs-After", "order/3@17")
	b.do(request)

	requests := b.api.paths()
	query := requests[len(requests)-1]
	if got := query.header.Get("Cqrs-After"); got != "order/3@17" {
		t.Errorf("GET %s has Cqrs-After %q, want order/3@17", query.path, got)
	}
}
