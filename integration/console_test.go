//go:build integration || full

package integration_test

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Consecutive requests reach different processes, so each step relies on what another process has shown.
func TestConsoleWithTwoProcesses(t *testing.T) {
	s := newConsoleSystem(t, 2)
	step := func(name string, test func(*testing.T, *consoleSystem)) {
		t.Run(name, func(sub *testing.T) {
			s.t = sub
			defer func() { s.t = t }()
			test(sub, s)
		})
	}
	step("a pause before the first event", testEarlyPauseInConsole)
	step("a seek executes its plan", testSeekInConsole)
	step("a rebuild waits, is cancelled, and finishes", testRebuildInConsole)
	step("refusals", testRefusalsInConsole)
	step("people", testPeopleInConsole)
	step("paging", testPagingInConsole)
}

func (s *consoleSystem) placeAndPay(orders ...string) {
	s.t.Helper()
	for _, order := range orders {
		s.command("orders/"+order+"/place", placeByAda)
		s.command("orders/"+order+"/pay", "{}")
	}
}

func testEarlyPauseInConsole(t *testing.T, s *consoleSystem) {
	paused := s.pause("customers")
	assert.Contains(t, paused.text(), "Consumer lag 0")
	s.submit(paused, `id="resume"`)
}

func testSeekInConsole(t *testing.T, s *consoleSystem) {
	const seek = "/console/pipeline/purchases/seek"
	s.pause("purchases")
	s.placeAndPay("skipped-1", "skipped-2")
	plan := s.submit(s.open(seek), `id="target"`, "to", "end")
	require.Contains(t, plan.text(), "Never handled 2")

	s.placeAndPay("later-1", "later-2", "later-3")
	outdated := s.submit(s.open(seek), `id="target"`, "to", "end")
	require.Contains(t, outdated.text(), "Never handled 5")

	result := s.submit(plan, `id="execute"`)
	assert.Contains(t, result.text(), "The consumer has been moved.")
	assert.Contains(t, result.text(), "Never handled 2")
	assert.Contains(t, s.submit(plan, `id="execute"`).text(), "The consumer has been moved.", "a repetition is no error")

	refused := s.submit(outdated, `id="execute"`).text()
	assert.Contains(t, refused, "no longer do what its plan has said")
	assert.Contains(t, refused, "Never handled 3", "the page offers the new plan")
	assert.Equal(t, 1, strings.Count(s.open("/console/operations").text(), "consumer seek"))

	s.submit(result, `id="resume"`)
	s.await("/console/streams/customer/ada", "3 of 3")
}

func testRebuildInConsole(t *testing.T, s *consoleSystem) {
	requested := s.submit(s.pause("orders"), `id="rebuild"`)
	waiting := s.await(requested.address, "Version 2 waits until the consumer is resumed")
	assert.Contains(t, s.open("/console/lists/order").text(), "because the read model orders is paused")

	cancelled := s.await(s.submit(waiting, `id="cancel-rebuild"`).address, "Version 2 is no longer being built.")
	requested = s.submit(cancelled, `id="rebuild"`)
	waiting = s.await(requested.address, "waits until the consumer is resumed 0 %")

	s.submit(waiting, `id="resume"`)
	finished := s.await(requested.address, "The rebuild has finished.")
	assert.NotContains(t, finished.text(), "being built")
	assert.Contains(t, s.submit(waiting, `id="cancel-rebuild"`).text(), "It was too late to cancel the rebuild.")
}

func testRefusalsInConsole(t *testing.T, s *consoleSystem) {
	s.command("orders/unpaid/place", placeByAda)
	require.Equal(t, http.StatusConflict, s.Do(t, http.MethodPost, "/v1/orders/unpaid/ship", "{}").Status)
	kafka := s.Kafka(t)
	for _, key := range []string{"order/o-1", "o 1", ""} {
		record := &kgo.Record{Topic: s.Topic("order.commands"), Key: []byte(key), Value: []byte("{}")}
		require.NoError(t, kafka.ProduceSync(t.Context(), record).FirstErr())
	}

	for _, text := range []string{"“order/o-1”", "o 1", "“”"} {
		s.await("/console/refusals", text)
	}

	assert.Contains(t, s.open("/console/").html, `/console/refusals?aggregate=order">4</a>`)
	for _, address := range []string{"/console/refusals", "/console/pipeline/order/commands"} {
		links := regexp.MustCompile(`href="(/console/(?:streams|outcomes)/[^"]*)"`)
		for _, link := range links.FindAllStringSubmatch(s.open(address).html, -1) {
			assert.Equal(t, http.StatusOK, s.open(html.UnescapeString(link[1])).status, link[1])
		}
	}

	for _, filter := range []string{"stream=order/unpaid", "sender=cli", "from=2020-01-01T00:00:01&aggregate=orders"} {
		assert.Contains(t, s.open("/console/refusals?"+filter).text(), "ShipOrder", filter)
	}

	paused := s.pause("history")
	assert.Contains(t, s.open("/console/refusals?code=none").text(), "because the read model history is paused")
	s.submit(paused, `id="resume"`)
}

func testPeopleInConsole(t *testing.T, s *consoleSystem) {
	id := s.createUser("grace@example.org", "Grace <Hopper>", "customer")
	for _, text := range []string{"hopper", "grace%40example.org", "user:" + id} {
		assert.Equal(t, "/console/users/"+id, s.open("/console/find?q="+text).address, text)
	}

	s.command("orders/of-grace/place", strings.Replace(placeByAda, "ada", id, 1))
	assert.Contains(t, s.open("/console/streams/order/of-grace").text(), "(Grace <Hopper>)")

	s.submit(s.open("/console/users/"+id), `/lock"`, "reason", "stolen")
	assert.Contains(t, s.open("/console/operations").text(), "you user lock Grace <Hopper> stolen")
}

func testPagingInConsole(t *testing.T, s *consoleSystem) {
	for i := range 101 {
		s.command(fmt.Sprintf("orders/page-%d/place", i), strings.Replace(placeByAda, "ada", "paged", 1))
	}

	follow := func(page consolePage, id string) consolePage {
		link := regexp.MustCompile(`id="` + id + `"[^>]* href="([^"]*)"`).FindStringSubmatch(page.html)
		require.NotNil(t, link, "want the link %s in\n%s", id, page.html)
		return s.open(html.UnescapeString(link[1]))
	}
	rowsOf := func(page consolePage) []string { return regexp.MustCompile(`>page-\d+<`).FindAllString(page.html, -1) }
	second := follow(s.open("/console/lists/order?customer=paged"), "next")
	third := follow(second, "next")

	assert.Len(t, rowsOf(second), 50)
	assert.Len(t, rowsOf(third), 1)
	assert.Equal(t, rowsOf(second), rowsOf(follow(third, "previous")))
}

// claimsOfHealth must not appear while the console cannot know them.
var claimsOfHealth = []string{
	"Everything is up to date", "It is up to date", "Nothing found", "No job matches", "No finished job",
	"No operation", "No user matches", "No experiments yet", "has no refused command", "Nothing has this name",
	"does not exist", "Something went wrong", "Log in",
}

func (s *consoleSystem) assertPages(texts map[string]string) {
	s.t.Helper()
	for address, want := range texts {
		text := s.await(address, want).text()
		for _, claim := range claimsOfHealth {
			assert.NotContains(s.t, text, claim, address)
		}
	}
}

func TestConsoleWithoutKafka(t *testing.T) {
	s := newConsoleSystem(t, 1)
	s.placeAndPay("o-1")
	pause := s.await("/console/pipeline/purchases", "running")
	require.NoError(t, s.kafka.Close())

	s.await("/console/", "cannot be measured")
	s.assertPages(map[string]string{
		"/console/":                  "OrderPaid",
		"/console/consumers":         "Not measured",
		"/console/pipeline/orders":   "Not measured",
		"/console/lists/order":       "o-1 ada paid",
		"/console/streams/order/o-1": "The state of the consumers cannot be read",
		"/console/users":             "admin@example.org",
		"/console/jobs":              "unavailable",
		"/console/operations":        "unavailable",
	})
	assert.Contains(t, s.open("/console/refusals").text(), "history cannot be measured")

	failed := s.submit(pause, `id="pause"`)
	assert.Equal(t, http.StatusInternalServerError, failed.status)
	assert.NotContains(t, failed.text(), "is paused")
}

// The sessions of accounts are in PostgreSQL, so the API soon rejects all requests. The user must learn that, and must
// stay logged in.
func TestConsoleWithoutPostgres(t *testing.T) {
	s := newConsoleSystem(t, 1)
	s.placeAndPay("o-1")
	pause := s.await("/console/pipeline/purchases", "running")
	require.NoError(t, s.postgres.Close())

	const reason = "cannot be authenticated at present"
	pages := map[string]string{"/console/": "The totals and the latest events cannot be read"}
	for _, path := range []string{
		"consumers", "pipeline/orders", "lists/order", "streams/order/o-1", "refusals", "find?q=o-1", "jobs",
		"jobs/finished", "operations", "experiments", "related?id=c-1",
	} {
		pages["/console/"+path] = reason
	}

	s.assertPages(pages)
	failed := s.submit(pause, `id="pause"`)
	assert.Equal(t, http.StatusInternalServerError, failed.status)
	assert.Contains(t, failed.text(), "nothing was done")
}
