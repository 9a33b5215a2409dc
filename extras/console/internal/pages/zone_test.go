package pages_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
)

func (b *fixture) moveTo(zone string) {
	b.cookies["cqrsflow-zone"] = &http.Cookie{Name: "cqrsflow-zone", Value: zone}
}

// queriesOf returns the values of a parameter in the requests since the last call.
func queriesOf(b *fixture, name string) (values []string) {
	for _, r := range b.api.paths() {
		if address, err := url.Parse(r.path); err == nil {
			values = append(values, address.Query()[name]...)
		}
	}

	return values
}

func TestBothValuesOfAChangedTimeAreInTheZoneOfThePage(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	b.api.responses["/v1/orders/o-1/state?version=1"] = `{"version":1,"state":{"paidAt":"2026-05-01T03:00:00Z"}}`
	b.api.responses["/v1/orders/o-1/state"] = `{"version":2,"recordedAt":"2026-05-01T10:00:07Z",
		"state":{"paidAt":"2026-05-01T04:00:00Z"}}`

	b.moveTo("America/Los_Angeles")
	for _, path := range []string{"/console/streams/order/o-1", "/console/streams/order/o-1?with=1"} {
		expectPage(t, b.get(path), http.StatusOK, ">2026-04-30 20:00:00<", ">2026-04-30 21:00:00<",
			`step="1" name="at" required value="2026-05-01T03:00:07"`, "Times are in America/Los_Angeles.")
	}

	for _, unknown := range []string{"Mars/Olympus", "Local", "../zone"} {
		b.moveTo(unknown)
		expectPage(t, b.get("/console/streams/order/o-1"), http.StatusOK, ">2026-05-01 03:00:00<", "Times are in UTC.")
	}
}

func TestAPageReadsTimesInItsZone(t *testing.T) {
	for _, c := range []struct{ zone, query, want string }{
		{"America/Los_Angeles", "at=2026-05-01", "2026-05-02T06:59:59.999999Z"},
		{"America/Los_Angeles", "at=2026-11-01", "2026-11-02T07:59:59.999999Z"}, // has 25 hours
		{"America/Santiago", "at=2026-09-05", "2026-09-06T03:59:59.999999Z"},    // the next day has no midnight
		{"America/Los_Angeles", "at=2026-05-01T03:00:07&picked=yes", "2026-05-01T10:00:07.999999Z"},
		{"America/Los_Angeles", "at=2026-05-01T03:00&picked=yes", "2026-05-01T10:00:00.999999Z"},
		{"America/Los_Angeles", "at=2026-05-01T03:00Z", "2026-05-01T03:00:59.999999Z"},
	} {
		b := newFixture(t)
		b.login()
		b.stream("ring twice")
		b.moveTo(c.zone)
		b.get("/console/streams/order/o-1?" + c.query)
		assert.Equal(t, []string{c.want}, queriesOf(b, "recordedAt"), "%s in %s", c.query, c.zone)
	}
}

func TestTheDateFiltersOfAListUseTheDaysOfItsRows(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.moveTo("America/Los_Angeles")
	b.api.responses["/v1/orders"] = `{"items":[]}`
	const path = "/console/lists/order?placedFrom=2026-01-31&placedTo=2026-01-31&customer=2026-01-31"

	for name, want := range map[string]string{
		"placedFrom": "2026-01-31T08:00:00Z",
		"placedTo":   "2026-02-01T07:59:59.999999Z",
		"customer":   "2026-01-31",
	} {
		expectPage(t, b.get(path), http.StatusOK, `name="`+name+`" value="2026-01-31"`)
		assert.Equal(t, []string{want}, queriesOf(b, name))
	}

	expectError(t, b.get("/console/lists/order?placedFrom=soon"), "placedFrom", "must be a time such as")
}

func TestAQueryIsInUTC(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.moveTo("America/Los_Angeles")
	b.api.responses["/v1/sales/daily"] = `[{"month":"2027-01-01T00:00:00Z","last":"2027-01-02T03:00:00Z"}]`

	expectPage(t, b.get("/console/queries/sales/daily"), http.StatusOK,
		">2027-01-01<", ">2027-01-02 03:00<", "Times are in UTC.", `data-zone="America/Los_Angeles"`)
}
