//go:build integration || full

package school_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
)

// Every kind of live query shows an enrolment, but not that of another student whom the caller may not see, or of
// another organisation.
func TestLiveQueries(t *testing.T) {
	testmode.RequireServers(t)
	watch := func(who, path string) *livetest.Stream {
		return livetest.Open(t, 200, cqrsflowtest.Start(t).URL+path,
			"Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(who+":")))
	}
	for _, tenant := range []string{"live", "rival"} {
		call(t, "admin@"+tenant, `POST /v1/courses/go/open {"title": "Go", "capacity": 9}`).is(t, 200)
		for _, name := range []string{"ada", "bob"} {
			call(t, "admin@"+tenant,
				fmt.Sprintf(`POST /v1/students/%s/register {"name": "%[1]s of %s", "email": "%[1]s@example.org"}`,
					name, tenant), "Cqrs-Wait-For: sql, history").is(t, 200)
		}
	}

	roster := watch("bob@live", "/v1/rosters/go")
	seats := watch("bob@live", "/v1/courses/go")
	var own []*livetest.Stream
	for _, path := range []string{
		"", "?courses=go&courses=sql&facets=courses", "?q=live&courses=go", "/ada",
		"/ada/state", "/ada/events",
	} {
		own = append(own, watch("ada@live", "/v1/students"+path))
	}

	for _, s := range append(own, roster, seats) {
		s.Until(t, "")
	}

	call(t, "ada@rival", `POST /v1/students/ada/enrol {"course": "go"}`).is(t, 200)
	call(t, "bob@live", `POST /v1/students/bob/enrol {"course": "go"}`).is(t, 200)
	if got := roster.Until(t, ""); !strings.Contains(got, "bob of live") || strings.Contains(got, "ada") {
		t.Errorf("the roster is %s", got)
	}

	enrolled := call(t, "ada@live", `POST /v1/students/ada/enrol {"course": "go"}`).is(t, 200)
	roster.Until(t, "ada of live")
	seats.Until(t, `"taken":2`)
	for _, s := range own {
		if got := s.Until(t, ""); !strings.Contains(got, `"go"`) || strings.Contains(got, "bob") ||
			strings.Contains(got, "rival") {
			t.Errorf("%s: %s", s.Request.URL, got)
		}
	}

	call(t, "admin@live", "GET /v1/students?courses=go&courses=sql&facets=courses", enrolled.after()).is(t, 200,
		`"facets":{"courses":[{"value":"go","count":2}]}`)
	counts, err := cqrsflowtest.Read(t, school.Students).Count(cqrsflowtest.AsUser(t, "live/ada"),
		query.In("courses", "go", "sql"), query.Facets("courses"))
	if got := fmt.Sprint(counts, err); got != "{1 false map[courses:[{go 1}]] false} <nil>" {
		t.Errorf("a student counts %s", got)
	}
}
