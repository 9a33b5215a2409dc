package school

import (
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// Enrolments tells other teams, such as the library, who takes which course. If their topic is compacted, it contains
// the current enrolments. The records contain only IDs, so the erasure of a student changes nothing in that topic.
var Enrolments = outbound.Spec{
	Name:        "enrolments",
	Topic:       "public.enrolments",
	BeginAt:     consumers.Start,
	Description: "The courses that students take. The key is `TENANT/STUDENT/COURSE`. A withdrawal is a tombstone.",
	On: []outbound.Handler{
		outbound.On(func(e *event.Recorded, joined *schoolv1.CourseJoined) (string, *schoolv1.Enrolment) {
			return enrolmentKey(e, joined.Course), &schoolv1.Enrolment{Student: string(e.Stream), Course: joined.Course}
		}),
		outbound.Tombstone(func(e *event.Recorded, left *schoolv1.CourseLeft) string {
			return enrolmentKey(e, left.Course)
		}),
	},
}

// enrolmentKey contains the tenant, because the students of two organisations can have the same ID.
func enrolmentKey(e *event.Recorded, course string) string {
	return e.Tenant + "/" + string(e.Stream) + "/" + course
}
