package pages_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
)

const (
	graceID = "01a2e55c-0000-7000-8000-000000000002"
	grace   = `{"id":"` + graceID + `","name":"<Grace>","email":"grace@example.org","status":"active"}`
)

func newPeopleFixture(t *testing.T, role string) *fixture {
	t.Helper()
	const principal = `"user:` + graceID + `"`
	b := newFixture(t)
	b.api.responses["/v1/me"] = `{"id":"u-1","roles":["` + role + `"]}`
	b.login()
	b.setConsumer("mails", `"pause":{"by":`+principal+`}`)
	b.api.responses["/v1/users"] = `{"items":[` + grace + `]}`
	b.api.responses["/v1/refusals"] = `{"items":[{"sender":` + principal + `}]}`
	b.api.responses["/v1/events"] = `{"items":[{"aggregate":"order","stream":"o-1","principal":` + principal + `}]}`
	b.api.responses["/v1/orders"] = `{"items":[{"id":"o-1","customer":"` + graceID + `"}]}`
	b.api.responses["/v1/pipeline/operations"] = `{"items":[{"author":{"principal":` + principal + `}}]}`
	return b
}

func TestPeopleAreNamedForThoseWhoMaySeeUsers(t *testing.T) {
	for _, path := range []string{"refusals", "related?id=c-1", "lists/order", "operations", "pipeline/mails"} {
		t.Run(path, func(t *testing.T) {
			named := newPeopleFixture(t, "admin").get("/console/" + path)
			expectPage(t, named, http.StatusOK, "&lt;Grace&gt;")
			expectAbsent(t, named, "<Grace>", "<person")

			auditor := newPeopleFixture(t, "auditor")
			unnamed := auditor.get("/console/" + path)
			expectPage(t, unnamed, http.StatusOK, graceID)
			expectAbsent(t, unnamed, "Grace", "<person")
			assert.NotContains(t, fmt.Sprint(auditor.api.paths()), "/v1/users")
		})
	}
}

func TestAPageWithoutNamesKeepsTheIDs(t *testing.T) {
	b := newPeopleFixture(t, "admin")
	b.api.responses["/v1/users"] = `503 {"code":"unavailable"}`
	expectPage(t, b.get("/console/operations"), http.StatusOK, "user:"+graceID)
}

func TestTextCannotPassForAPerson(t *testing.T) {
	b := newPeopleFixture(t, "admin")
	b.api.responses["/v1/pipeline/operations"] = `{"items":[{"author":{"claimed":"user:` + graceID + `"},
		"reason":"<person link ` + graceID + `>"}]}`
	p := b.get("/console/operations")
	expectPage(t, p, http.StatusOK, "&lt;person link", "(claimed)")
	expectAbsent(t, p, "Grace")
}

func TestOperationsSayWhatTheyAffected(t *testing.T) {
	b := newPeopleFixture(t, "admin")
	b.api.responses["/v1/pipeline/operations"] = `{"items":[
		{"verb":"user lock","details":"` + graceID + ` reported_stolen"},
		{"verb":"jobs drop","consumer":"mails","applied":7,"streams":["order/o-1","acme/order/o-2"],"moreStreams":true}]}`
	p := b.get("/console/operations")
	assert.Contains(t, textOf(t, p, "<tbody>", "</tbody>"), "user lock &lt;Grace&gt; reported_stolen")
	expectPage(t, p, http.StatusOK, "7 jobs", `<a href="/console/streams/order/o-1">`, "acme/order/o-2 and others")
}

func TestTheSearchFindsUsers(t *testing.T) {
	b := newPeopleFixture(t, "admin")
	delete(b.api.responses, "/v1/events")
	delete(b.api.responses, "/v1/orders")
	delete(b.api.responses, "/v1/refusals")
	for text, query := range map[string]string{
		"gra":               "limit=10&q=gra",
		"grace@example.org": "email=grace%40example.org",
		"user:" + graceID:   "limit=10&q=" + graceID,
	} {
		assert.Equal(t, "/console/users/"+graceID, b.get("/console/find?q="+url.QueryEscape(text)).to())
		assert.Contains(t, fmt.Sprint(b.api.paths()), "/v1/users?"+query)
	}

	b.api.responses["/v1/users"] = `{"items":[` + grace + `,{"id":"u-3","name":"Graham"}]}`
	expectPage(t, b.get("/console/find?q=gra"), http.StatusOK, "&lt;Grace&gt;", "Graham")

	b.api.responses["/v1/users"] = `503 {"code":"unavailable"}`
	expectPage(t, b.get("/console/find?q=gra"), http.StatusOK, "The users cannot be searched")
}

func TestAnOldFormOfRolesChangesOnlyWhatWasTicked(t *testing.T) {
	b := newPeopleFixture(t, "admin")
	b.api.responses["/v1/users/u-2"] = `{"id":"u-2","roles":["added","clerk"]}`
	b.api.responses["/v1/users/u-2/roles"] = `{}`
	b.post("/console/users/u-2/roles", url.Values{"had": {"clerk", "revoked"}, "role": {"revoked", "auditor"}})

	requests := b.api.paths()
	assert.JSONEq(t, `{"roles":["added","auditor"]}`, requests[len(requests)-1].body)
}
