//go:build integration || full

package school_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// No statement of the roster mentions the tenant, and both have the same IDs.
func TestRoster(t *testing.T) {
	testmode.RequireServers(t)
	m := projectiontest.GivenTenants(t, school.Roster)
	for _, tenant := range []string{"one", "two"} {
		m.In(tenant).When("go", &schoolv1.CourseOpened{Title: "Go at " + tenant}).
			When("ada", &schoolv1.StudentRegistered{Name: "Ada of " + tenant}, &schoolv1.CourseJoined{Course: "go"})
	}

	m.When("ada", &schoolv1.CourseLeft{Course: "go"}).Then("SELECT title, name FROM roster").
		In("one").Then("SELECT title, name FROM roster", "Go at one, Ada of one").
		In("").Then("SELECT name FROM roster")
}

func TestRosterForgetsNames(t *testing.T) {
	testmode.RequireServers(t)
	projectiontest.GivenTenants(t, school.Roster).
		When("go", &schoolv1.CourseOpened{Title: "Go"}).
		When("s-1", &schoolv1.StudentRegistered{Name: "Ada"}, &schoolv1.CourseJoined{Course: "go"}).
		When("s-2", &schoolv1.StudentRegistered{Name: "Bob"}, &schoolv1.CourseJoined{Course: "go"}).
		When("s-1", decider.Forget("s-1")).
		When("s-2", decider.Forget("s-1")).
		Then("SELECT student, name FROM roster", "s-1, ", "s-2, Bob")
}
