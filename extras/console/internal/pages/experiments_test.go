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
