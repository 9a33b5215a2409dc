//go:build integration || full

package school_test

import (
	"net/http"
	"testing"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestEnrolmentsArePublished(t *testing.T) {
	testmode.RequireServers(t)
	const admin = "admin@public"
	call(t, admin, `POST /v1/courses/go/open {"title": "Go", "capacity": 1}`).is(t, http.StatusOK)
	call(t, admin, `POST /v1/students/ada/register {"name": "Ada", "email": "ada@example.com"}`).is(t, http.StatusOK)
	call(t, admin, `POST /v1/students/ada/enrol {"course": "go"}`).is(t, http.StatusOK)
	call(t, admin, `POST /v1/students/ada/withdraw {"course": "go"}`).is(t, http.StatusOK)

	records := cqrsflowtest.AwaitRecords(t, school.Enrolments.Topic, "public/ada/go", 2)
	if got, want := string(records[0].Value), `{"student":"ada","course":"go"}`; got != want {
		t.Errorf("the first record is %s, want %s", got, want)
	}
	if got := records[1].Value; got != nil {
		t.Errorf("the second record is %s, want a tombstone", got)
	}
}

func TestEnrolmentsAreDocumented(t *testing.T) {
	testmode.RequireServers(t)
	call(t, "admin@public", "GET /asyncapi.json").is(t, http.StatusOK,
		`"address": "public.enrolments"`, "outbound-enrolments.school.v1.Enrolment", "a contract with these teams")
}
