package outbound_test

import (
	"fmt"
	"log"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
)

// The library learns which students take which courses.
var library = outbound.Spec{
	Name:    "library",
	Topic:   "public.enrolments",
	BeginAt: consumers.Start,
	On: []outbound.Handler{
		outbound.On(func(e *event.Recorded, joined *schoolv1.CourseJoined) (string, *schoolv1.Enrolment) {
			return string(e.Stream), &schoolv1.Enrolment{Student: string(e.Stream), Course: joined.Course}
		}),
	},
}

func Example() {
	cli.Main(cqrsflow.Aggregate(school.Students), cqrsflow.Aggregate(school.Courses), personaldata.Part(),
		outbound.Part(library))
}

// A test needs no server to check the records for an event.
func ExampleSpec_Records() {
	records, err := library.Records(&event.Recorded{
		Envelope: event.Envelope{Stream: "ada"},
		Body:     &schoolv1.CourseJoined{Course: "go"},
	})
	if err != nil {
		log.Fatal(err)
	}

	fmt.Printf("%s %s %s\n", records[0].Key, records[0].Headers["ce_type"], records[0].Value)
	// Output: ada school.v1.Enrolment {"student":"ada","course":"go"}
}
