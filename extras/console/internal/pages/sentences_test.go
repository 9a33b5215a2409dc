package pages_test

import (
	"encoding/json"
	"net/http"
	"testing"
)

func TestASentenceHasThePagesZoneAndNames(t *testing.T) {
	const user = "user:" + graceID
	for text, want := range map[string]string{
		"planned for 2027-01-21 07:30:00Z; then": ">2027-01-20 23:30:00</time>; then",
		"<b> (2027-01-21T08:30:00.25+01:00)":     `&lt;b&gt; (<time datetime="2027-01-21T07:30:00.25Z"`,
		"paused by " + user + ".":                "&lt;Grace&gt;</bdi>.",
		"by " + user + " (claimed)":              "by " + user + " (claimed)",
		"run `seek --to 2027-01-21T07:30:00Z`":   "--to 2027-01-21T07:30:00Z`",
		"order/2027-01-21T07:30:00Z":             "order/2027-01-21T07:30:00Z",
		"at 2027-13-21T07:30:00Z":                "at 2027-13-21T07:30:00Z",
	} {
		b := newPeopleFixture(t, "admin")
		b.moveTo("America/Los_Angeles")
		quoted, _ := json.Marshal(text)
		details := `[{"detail":` + string(quoted) + `}]`
		b.api.responses["/v1/experiments/ship/results"] = `{"verdict":"undecided","reasons":` + details + `}`
		b.api.responses["/v1/refusals"] = `{"items":` + details + `}`
		b.setConsumer("mails", `"kind":"subscriber","problem":`+string(quoted))

		for _, path := range []string{"experiments/ship", "refusals", "pipeline/mails"} {
			expectPage(t, b.get("/console/"+path), http.StatusOK, want)
		}
	}
}

func TestARefusalCountsItemsAsTheFormsDo(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.moveTo("America/Los_Angeles")
	const refused = `[{"detail":"lines[1].price.amount: is too low since 2027-01-21T07:30:00Z"}]`
	b.api.responses["/v1/refusals"] = `{"items":` + refused + `}`
	b.api.responses["/v1/events"] = `{"refused":` + refused + `}`

	expectPage(t, b.get("/console/refusals"), http.StatusOK, "lines 2 price amount: is too low")
	expectPage(t, b.get("/console/related?id=c-1"), http.StatusOK,
		`title="lines 2 price amount: is too low since 2027-01-20 23:30:00"`)
}
