package pages_test

import (
	"net/http"
	"testing"
)

func TestOnlyWhatTheRolesCanUseIsOffered(t *testing.T) {
	b := newFixture(t)
	b.api.responses["/v1/me"] = `{"id":"u-1","roles":["clerk"]}`
	b.login()
	b.stream("ring twice")
	delete(b.api.responses, "/v1/orders/o-1/preview")
	b.api.responses["/v1/orders"] = `{"items":[]}`
	b.api.responses[permissionsPath] = `{"commands":{"order":["pay"]},"lists":["order"],"queries":[]}`

	for _, path := range []string{"/console/", "/console/lists/order", "/console/streams/order/o-1"} {
		p := b.get(path)
		expectPage(t, p, http.StatusOK, "command=pay", `href="/console/lists/order"`)
		expectAbsent(t, p, "command=ship", "/console/lists/customer", "/console/queries/")
	}

	expectPage(t, b.open("/console/send?aggregate=order&command=ship"), http.StatusForbidden, "You may not send")

	b.api.responses["/v1/orders/o-1/preview"] = `{"items":[]}`
	expectAbsent(t, b.get("/console/streams/order/o-1"), "Send a command")
}
