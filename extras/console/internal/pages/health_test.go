package pages_test

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
)

// withConsumer returns a fixture whose pipeline has one consumer, with the given members of its status.
func withConsumer(t *testing.T, name, members string) *fixture {
	t.Helper()
	b := newFixture(t)
	b.login()
	b.setConsumer(name, members)
	return b
}

func (b *fixture) setConsumer(name, members string) {
	b.api.responses["/v1/pipeline"] = `{"aggregates":[{"aggregate":"order"}],
		"consumers":[{"name":"` + name + `",` + members + `}]}`
}

func TestAConsumerThatContinuesIsNotSaidToStop(t *testing.T) {
	for want, status := range map[string]string{
		"is running, but has 2 waiting jobs": `"kind":"subscriber","waiting":2`,
		"is running, but has a problem":      `"kind":"projection","rate":12`,
		"is running, but its rebuild is blocked": `"kind":"projection",
			"rebuild":{"version":2,"problem":"order/0: it fails"}`,
	} {
		t.Run(want, func(t *testing.T) {
			b := withConsumer(t, "mails", `"state":"failing","running":true,"problem":"order/0: it fails",`+status)
			for _, path := range []string{"/console/", "/console/pipeline/mails"} {
				expectPage(t, b.get(path), http.StatusOK, want)
				expectAbsent(t, b.get(path), "cannot continue", "up to date.")
			}
		})
	}
}

func TestTheMessagesOfARebuildFollowItsStatus(t *testing.T) {
	const (
		path     = "/console/pipeline/orders?done=rebuild&version=2"
		building = `"version":1,"rebuildable":true,"rebuild":{"version":2}`
	)
	b := withConsumer(t, "orders", `"running":true,`+building)
	expectPage(t, b.get(path), http.StatusOK, "Version 2 is being built", "Cancel the rebuild")

	for want, status := range map[string]string{
		"Version 2 waits until the consumer is resumed":     `"pause":{},` + building,
		"Version 2 waits for a process":                     building,
		"Version 2 is blocked":                              `"running":true,"rebuild":{"version":2,"problem":"a view"}`,
		"The rebuild has finished. Queries read version 2.": `"running":true,"version":2`,
	} {
		b.setConsumer("orders", status)
		expectPage(t, b.get(path), http.StatusOK, want)
		expectAbsent(t, b.get(path), "being built")
	}
}

func TestTheMessageOfAPauseEndsWithThePause(t *testing.T) {
	b := withConsumer(t, "orders", `"state":"running","running":true`)
	expectAbsent(t, b.get("/console/pipeline/orders?done=pause"), "note good")

	b.setConsumer("orders", `"state":"paused","pause":{}`)
	expectPage(t, b.get("/console/pipeline/orders?done=pause"), http.StatusOK, "The consumer is paused.")
	expectAbsent(t, b.get("/console/pipeline/orders?done=resume"), "note good")
}

func TestOnlyTheShownRebuildIsCancelled(t *testing.T) {
	const path = "/pipeline/orders/cancel-rebuild"
	b := withConsumer(t, "orders", `"running":true`)
	b.api.responses["/v1/pipeline/versions"] = `{"items":[{"projection":"orders","version":3,"state":"building"},
		{"projection":"customers","version":2,"state":"building"}]}`
	b.api.responses["/v1"+path] = `{"version":3}`

	b.post("/console"+path, url.Values{"version": {"2"}})
	expectPosts(t, b, "")

	next := b.post("/console"+path, url.Values{"version": {"3"}}).to()
	expectPosts(t, b, "/v1"+path)
	assert.Contains(t, b.get(next).body, "Version 3 is no longer being built.")
}

func TestAPageSaysThatItsReadModelIsDelayed(t *testing.T) {
	for path, readModel := range map[string]string{
		"/console/":                 "history",
		"/console/refusals":         "history",
		"/console/related?id=c-1":   "history",
		"/console/find?q=two+words": "history",
		"/console/lists/order":      "orders",
		"/console/experiments":      "experiments",
		"/console/experiments/ship": "experiments",
	} {
		t.Run(path, func(t *testing.T) {
			b := withConsumer(t, readModel, `"running":true,"lag":3`)
			for _, api := range []string{"refusals", "events", "orders", "experiments", "experiments/ship/results"} {
				b.api.responses["/v1/"+api] = `{}`
			}

			b.api.responses["/v1/events/summary"] = `{"totals":[{"aggregate":"order"}]}`
			expectAbsent(t, b.get(path), "may be missing")

			for want, status := range map[string]string{
				"is paused":                      `"pause":{}`,
				"is not running":                 `"running":false`,
				"has a consumer lag of 4,000":    `"running":true,"lag":4000`,
				"has 1 dead letter":              `"running":true,"deadLetters":1`,
				"cannot be measured: no leader.": `"running":true,"unknown":"no leader"`,
			} {
				b.setConsumer(readModel, status)
				expectPage(t, b.get(path), http.StatusOK, "may be missing", readModel+"</a> "+want)
			}
		})
	}
}
