package pages_test

import (
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnExperimentOffersWhatItsStatusAllows(t *testing.T) {
	const all = `"define","start","widen","stop"`
	offered := func(permitted, status string) (commands []string) {
		b := newFixture(t)
		b.login()
		b.api.responses["/v1/principal/permissions"] = `{"commands":{"experiment":[` + permitted + `]}}`
		b.api.responses["/v1/experiments/ship/results"] = `{"status":"` + status + `"}`
		p := b.get("/console/experiments/ship")
		expectPage(t, p, http.StatusOK, "data-live=")
		for _, match := range regexp.MustCompile(`command=(\w+)&amp;id=ship`).FindAllStringSubmatch(p.body, -1) {
			commands = append(commands, match[1])
		}

		return commands
	}

	assert.Equal(t, []string{"start", "define"}, offered(all, "defined"))
	assert.Equal(t, []string{"widen", "stop"}, offered(all, "running"))
	assert.Empty(t, offered(all, "stopped"))
	assert.Empty(t, offered("", "running"))
}

func TestACommandReturnsToItsExperiment(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.api.responses["/v1/experiments/ship/start"] = `{"outcome":"accepted","version":2,"events":[{}]}`
	form := url.Values{"aggregate": {"experiment"}, "command": {"start"}, "id": {"ship"}, "back": {"yes"}}

	next := b.post("/console/send", form).to()

	assert.Equal(t, "/console/experiments/ship?done=sent&version=2", next)
	expectPage(t, b.get(next), http.StatusOK, "The command was accepted.")
}

func TestTheFormThatReplacesAPlanHasThatPlan(t *testing.T) {
	b := newFixture(t)
	b.login()
	b.moveTo("America/Los_Angeles")
	b.api.responses["/v1/experiments/ship/results"] = `{"plan":{"control":"v1","coverage":5000,
		"endsAt":"2027-01-21T07:30:00Z","guardrails":[{"name":"a"},{"name":"b","lower":true,"cap":2500000}]}}`
	const form = "/console/send?aggregate=experiment&command=define&id="

	expectPage(t, b.open(form+"ship"), http.StatusOK, `name="plan.control" value="v1"`,
		`name="plan.coverage" value="5000"`, `name="plan.endsAt" value="2027-01-20T23:30:00"`,
		`name="plan.guardrails[1].cap" value="2500000"`, `value="true" selected`)
	expectPage(t, b.open(form+"new"), http.StatusOK, `name="plan.control" value=""`)
}
