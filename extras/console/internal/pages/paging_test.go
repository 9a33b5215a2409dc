package pages_test

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// linkOf returns the target of the link with an ID, or "".
func linkOf(p page, id string) string {
	match := regexp.MustCompile(`id="` + id + `"[^>]* href="([^"]*)"`).FindStringSubmatch(p.body)
	if match == nil {
		return ""
	}

	return html.UnescapeString(match[1])
}

func TestEveryListHasAPreviousPage(t *testing.T) {
	for first, api := range map[string]string{
		"/console/lists/order?status=paid":      "/v1/orders",
		"/console/refusals?code=unpaid":         "/v1/refusals",
		"/console/jobs?consumer=mails":          "/v1/pipeline/jobs",
		"/console/jobs/finished?consumer=mails": "/v1/pipeline/jobs/finished",
		"/console/operations?consumer=mails":    "/v1/pipeline/operations",
		"/console/related?id=c-1":               "/v1/events",
		"/console/users":                        "/v1/users",
		"/console/experiments":                  "/v1/experiments",
	} {
		t.Run(first, func(t *testing.T) {
			b := newFixture(t)
			b.login()
			b.api.responses[api] = `{"items":[],"cursor":"a+b"}`
			require.Empty(t, linkOf(b.get(first), "previous"))

			second := linkOf(b.get(first), "next")
			b.api.responses[api] = `{"items":[],"cursor":"c"}`
			third := linkOf(b.get(second), "next")
			b.api.responses[api] = `{"items":[]}`
			b.api.paths()
			last := b.get(third)

			assert.Contains(t, fmt.Sprint(b.api.paths()), "cursor=c", "the API gets the cursor of the page")
			assert.Empty(t, linkOf(last, "next"))
			assert.Equal(t, second, linkOf(last, "previous"))
			assert.Equal(t, first, linkOf(last, "first"))
			assert.Equal(t, first, linkOf(b.get(second), "previous"))
		})
	}
}

func TestTheAddressOfALatePageStaysShort(t *testing.T) {
	b := newFixture(t)
	b.login()
	address := "/console/users"
	for i := range 60 {
		b.api.responses["/v1/users"] = fmt.Sprintf(`{"cursor":"%d%s"}`, i, strings.Repeat("x", 200))
		address = linkOf(b.get(address), "next")
	}

	assert.Less(t, len(address), 4100)

	steps := 0
	for ; linkOf(b.get(address), "previous") != ""; steps++ {
		address = linkOf(b.get(address), "previous")
	}

	assert.Greater(t, steps, 10)
	assert.Equal(t, "/console/users", linkOf(b.get(address), "first"), "the first page is not called the previous one")
}

func TestAListHasTheSameColumnsOnAllPages(t *testing.T) {
	b := newFixture(t)
	b.login()
	columnsFor := func(item string) string {
		b.api.responses["/v1/orders"] = `{"items":[` + item + `]}`
		return textOf(t, b.get("/console/lists/order"), "<thead>", "</thead>")
	}

	columns := columnsFor(`{"id":"o-1"}`)
	assert.Subset(t, strings.Fields(columns), []string{"status", "customer", "total", "placedAt", "updatedAt"})
	assert.NotContains(t, columns, "lines")
	assert.Equal(t, columns, columnsFor(`{"id":"o-2","status":"cancelled","cancelReason":"late"}`))
}

func TestTheRejectionsOfAStreamHaveAPreviousPage(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.stream("ring twice")
	b.api.responses["/v1/orders/o-1/commands"] = `{"items":[{"offset":3}],"cursor":"c"}`
	expectPage(t, b.get("/console/streams/order/o-1?refused=b&refused=a"), http.StatusOK,
		`o-1?refused=a" id="later-refusals"`, `o-1?refused=c&amp;refused=b&amp;refused=a" id="refusals"`)
}
