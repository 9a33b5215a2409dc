//go:build integration || full

package school_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
)

const waitForAll = "Cqrs-Wait-For: sql, history"

// staffSchool opens three courses. Grace and Alan teach "go", which Ada takes. Grace teaches "sql", and nobody "art".
func staffSchool(t *testing.T, tenant string) {
	t.Helper()
	testmode.RequireServers(t)
	for _, request := range []string{
		`courses/go/open {"title": "Course on Gophers", "capacity": 9, "price": 111}`,
		`courses/sql/open {"title": "Course on Tables", "capacity": 9, "price": 222}`,
		`courses/art/open {"title": "Course on Art", "capacity": 9, "price": 333}`,
		`courses/go/add-teacher {"teacher": "teacher-grace"}`,
		`courses/go/add-teacher {"teacher": "teacher-alan"}`,
		`courses/sql/add-teacher {"teacher": "teacher-grace"}`,
		`students/ada/register {"name": "Ada", "email": "ada@example.org"}`,
		`students/ada/enrol {"course": "go"}`,
	} {
		call(t, "admin@"+tenant, "POST /v1/"+request, waitForAll).is(t, 200)
	}
}

// readsOfGo are requests that show the course "go", each with a text that reveals the course.
var readsOfGo = map[string]string{
	"/v1/courses/go":                                       "Gophers",
	"/v1/courses":                                          "Gophers",
	"/v1/courses?sort=price&limit=1":                       "Gophers",
	"/v1/courses?q=gophers":                                "Gophers",
	"/v1/courses?q=course&facets=price":                    `"value":"111"`,
	"/v1/courses/go/state":                                 "Gophers",
	"/v1/courses/go/state?version=1":                       "Gophers", // it had no teachers then
	"/v1/courses/go/state?version=3":                       "Gophers",
	"/v1/courses/go/state?recordedAt=2100-01-01T00:00:00Z": "Gophers",
	"/v1/courses/go/events":                                "Gophers",
	"/v1/courses/go/commands":                              "CourseOpened",
	"/v1/courses/go/preview":                               "add-teacher",
	"/v1/rosters/go":                                       "Gophers",
	"/v1/classes/go":                                       "Gophers",
	"/console/streams/course/go":                           "Gophers",
}

// checkSeesGo verifies for each kind of read whether it shows the course "go" to a user.
func checkSeesGo(t *testing.T, who string, want bool, headers ...string) {
	t.Helper()
	for path, text := range readsOfGo {
		r := call(t, who, "GET "+path, headers...)
		if got := strings.Contains(r.body, text); got != want || r.status != 200 && r.status != 404 {
			t.Errorf("%s shows the course to %s: got %v, want %v: %d %s", path, who, got, want, r.status, r.body)
		}
	}
}

func TestTeachersSeeTheirOwnCourses(t *testing.T) {
	staffSchool(t, "staff")
	staffSchool(t, "twin")
	call(t, "admin@twin", `POST /v1/courses/go/add-teacher {"teacher": "teacher-eve"}`, waitForAll).is(t, 200)

	t.Run("over HTTP", func(t *testing.T) {
		checkSeesGo(t, "teacher-grace@staff", true)
		checkSeesGo(t, "teacher-alan@staff", true)
		checkSeesGo(t, "teacher-eve@staff", false) // she teaches it only in another organisation
		call(t, "teacher-grace@staff", "GET /v1/courses").is(t, 200, `"total":2`, "Tables", "!Art")
		call(t, "teacher-alan@staff", "GET /v1/courses?q=course").is(t, 200, `"total":1`, "!Tables")
	})

	t.Run("from Go", func(t *testing.T) {
		courses := cqrsflowtest.Read(t, school.Courses)
		grace := cqrsflowtest.AsUser(t, "staff/teacher-grace", "teacher")
		var ids []event.StreamID
		for row, err := range courses.List(grace, query.Sort("id"), query.PageSize(1)) {
			if err != nil {
				t.Fatal(err)
			}

			ids = append(ids, row.ID)
		}

		if got := fmt.Sprint(ids); got != "[go sql]" {
			t.Errorf("got the courses %s, want [go sql]", got)
		}

		if _, err := courses.State(grace, "art"); !errors.Is(err, event.ErrNotFound) {
			t.Errorf("the course of nobody: got %v, want ErrNotFound", err)
		}

		for teacher, want := range map[string]int{"teacher-grace": 1, "teacher-eve": 0} {
			seats, err := cqrsflow.RunQuery(cqrsflowtest.AsUser(t, "staff/"+teacher, "teacher"),
				cqrsflowtest.Start(t).App,
				school.RosterOfCourse, query.Param("id", "go"))
			if err != nil || len(seats) != want {
				t.Errorf("%s gets the roster %v, %v; want %d seats", teacher, seats, err, want)
			}
		}
	})

	t.Run("commands", func(t *testing.T) {
		const addEve = `add-teacher {"teacher": "teacher-eve"}`
		call(t, "teacher-eve@staff", "POST /v1/courses/sql/"+addEve).is(t, 403, "!Tables")
		call(t, "teacher-alan@staff", "POST /v1/courses/sql/"+addEve).is(t, 403)
		call(t, "teacher-grace@staff", "POST /v1/courses/sql/"+addEve).is(t, 200, "Tables")
	})
}

func TestTeachersWhoLeaveLoseAccess(t *testing.T) {
	staffSchool(t, "leave")
	const grace, alan = "teacher-grace@leave", "teacher-alan@leave"
	watch := func(path, want string) *livetest.Stream {
		stream := livetest.Open(t, 200, cqrsflowtest.Start(t).URL+path,
			"Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(grace+":")))
		stream.Until(t, want)
		return stream
	}

	const addEve = `POST /v1/courses/go/add-teacher {"teacher": "teacher-eve"}`
	call(t, grace, addEve, "Idempotency-Key: earlier", waitForAll).is(t, 200, "Gophers")
	call(t, grace, "GET /v1/courses/go/commands/earlier?content=true").is(t, 200, "Gophers")

	list := watch("/v1/courses?facets=price", "Gophers")
	search := watch("/v1/courses?q=course&facets=price", "Gophers")
	roster := watch("/v1/rosters/go", "Gophers")
	var ofTheCourse []*livetest.Stream
	for _, path := range []string{"", "/state", "/state?version=3", "/events", "/commands"} {
		ofTheCourse = append(ofTheCourse, watch("/v1/courses/go"+path, ""))
	}

	removed := call(t, alan, `POST /v1/courses/go/remove-teacher {"teacher": "teacher-grace"}`).is(t, 200)

	t.Run("commands, and the state in a repeated one, before any read model has the event", func(t *testing.T) {
		call(t, grace, `POST /v1/courses/go/add-teacher {"teacher": "teacher-grace"}`).is(t, 403, "!Gophers")
		call(t, grace, addEve, "Idempotency-Key: earlier").is(t, 200, "!Gophers")
	})

	t.Run("reads with Cqrs-After", func(t *testing.T) { checkSeesGo(t, grace, false, removed.after()) })

	t.Run("reads without Cqrs-After", func(t *testing.T) { checkSeesGo(t, grace, false) })

	t.Run("her earlier command no longer shows the course", func(t *testing.T) {
		call(t, grace, "GET /v1/courses/go/commands/earlier?content=true").is(t, 200, "!Gophers")
	})

	t.Run("live queries drop the row or end with their next message", func(t *testing.T) {
		for _, stream := range []*livetest.Stream{list, search} {
			got := stream.Until(t, "")
			if strings.Contains(got, "Gophers") {
				t.Errorf("%s: got %s, want only the other course", stream.Request.URL, got)
			}

			// The counts are read before the rows, so they can need a further message.
			for !strings.Contains(got, `"total":1`) || strings.Contains(got, `"value":"111"`) {
				got = stream.Until(t, "")
			}
		}

		if got := roster.Until(t, ""); got != "[]" {
			t.Errorf("got the roster %s, want []", got)
		}

		for _, stream := range ofTheCourse {
			stream.Ends(t, "not_found")
		}
	})

	t.Run("the response to leaving has no state", func(t *testing.T) {
		call(t, alan, `POST /v1/courses/go/remove-teacher {"teacher": "teacher-alan"}`).is(t, 200, `"state":null`)

		result, err := cqrsflowtest.Client(t, school.Courses).Do(cqrsflowtest.AsUser(t, "leave/teacher-eve", "teacher"),
			"go", &schoolv1.RemoveTeacher{Teacher: "teacher-eve"})
		require.NoError(t, err)
		require.Nil(t, result.State)
		require.Nil(t, wire.OutcomeOf(result.Outcome).Bodies)
	})
}
