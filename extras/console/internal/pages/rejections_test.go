package pages_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// batchTime is the recorded time of all commands in these tests, so only their offsets give the order.
const batchTime = "2026-05-01T09:00:00Z"

// newTimelineFixture returns a fixture whose stream has two events, from the commands at the offsets 10 and 20.
func newTimelineFixture(t *testing.T) *fixture {
	t.Helper()
	b := newFixture(t)
	b.login()
	b.stream("")
	b.api.responses["/v1/orders/o-1/events"] = fmt.Sprintf(`{"items":[
		{"type":"o.Placed","sequence":1,"position":"order/0@10","time":%[1]q,"recordedTime":%[1]q},
		{"type":"o.Paid","sequence":2,"position":"order/0@20","time":%[1]q,"recordedTime":%[1]q}]}`, batchTime)
	return b
}

func attempt(outcome, code string, version, offset int) string {
	return fmt.Sprintf(`{"commandId":"import","outcome":%q,"code":%q,"version":%d,"offset":%d,"recordedTime":%q}`,
		outcome, code, version, offset, batchTime)
}

func (b *fixture) setAttempts(query, cursor string, attempts ...string) {
	b.api.responses["/v1/orders/o-1/commands?"+query] = fmt.Sprintf(`{"cursor":%q,"items":[%s]}`,
		cursor, strings.Join(attempts, ","))
}

func TestCommandsWithoutAVersionHaveTheirPlaceInTheTimeline(t *testing.T) {
	b := newTimelineFixture(t)
	b.setAttempts("limit=200&outcome=rejected", "", attempt("rejected", "c", 1, 16), attempt("rejected", "a", 0, 5))
	b.setAttempts("limit=20&outcome=invalid", "", attempt("invalid", "e", 0, 25), attempt("invalid", "b", 0, 15))
	b.setAttempts("limit=20&outcome=denied", "", attempt("denied", "d", 0, 17))

	p := b.get("/console/streams/order/o-1")
	timeline := textOf(t, p, "Events</h2>", "</ol>")
	assert.Equal(t,
		[]string{"rejected: a", "Placed", "invalid: b", "rejected: c", "denied: d", "Paid", "invalid: e"},
		regexp.MustCompile(`\w+: \w|Placed|Paid`).FindAllString(timeline, -1))
	expectPage(t, p, http.StatusOK, "?command=import&amp;offset=15")
}

func TestStrangersCannotDisplaceTheRejectionsOfAStream(t *testing.T) {
	b := newTimelineFixture(t)
	b.setAttempts("limit=200&outcome=rejected", "16", attempt("rejected", "too_late", 1, 16))
	b.setAttempts("limit=20&outcome=invalid", "900", attempt("invalid", "spam", 0, 900))

	p := b.get("/console/streams/order/o-1")
	expectPage(t, p, http.StatusOK, "rejected: too_late", "?refused=900")
	assert.Contains(t, textOf(t, p, `<p class="summary">`, "</p>"), "too_late")
}

func TestTheLinkOfARejectionSelectsItsAttempt(t *testing.T) {
	b := newTimelineFixture(t)
	b.api.responses["/v1/orders/o-1/commands/import?content=true&offset=15"] = `{"outcome":"invalid","code":"second"}`
	expectPage(t, b.get("/console/outcomes/order/o-1?command=import&offset=15"), http.StatusOK, "second")
}

// A zero is often the reason for a rejection.
func TestARejectedCommandShowsItsZeros(t *testing.T) {
	b := newFixture(t)
	b.api.schemas = `"o.Book": {"properties": {"cents": {"x-zero-value": 0}}}`
	b.api.responses["/v1/orders/o-1/commands/c-1"] = `{"outcome":"rejected","title":"Rejected","detail":"it is free",
		"sent":{"type":"o.Book","data":{}}}`
	b.login()

	text := textOf(t, b.get("/console/outcomes/order/o-1?command=c-1"), "</h1>", "</main>")
	assert.Contains(t, text, "cents 0")
	assert.Contains(t, text, "Rejected: it is free")
}
