package school

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// Students are the targets of enrolments: POST /v1/students/{id}/enrol.
var Students = students.With(
	decider.Transaction(enrol, decider.Example(`{"course": "go"}`)), decider.Transaction(withdraw))

// enrol contains no rules. Each aggregate enforces its own rules, and if one step is rejected, no event is recorded.
func enrol(tx *decider.Tx, cmd *schoolv1.Enrol) error {
	if _, err := students.Do(tx, tx.Stream, &schoolv1.JoinCourse{Course: cmd.Course}); err != nil {
		return err // too_many_courses
	}

	course, err := Courses.Do(tx, event.StreamID(cmd.Course), &schoolv1.TakeSeat{})
	if err != nil || course.Price == 0 {
		return err // course_full
	}

	return issue(tx, &schoolv1.Invoice{Student: string(tx.Stream), Course: cmd.Course, Amount: course.Price})
}

func withdraw(tx *decider.Tx, cmd *schoolv1.Withdraw) error {
	if _, err := students.Do(tx, tx.Stream, &schoolv1.LeaveCourse{Course: cmd.Course}); err != nil {
		return err
	}

	_, err := Courses.Do(tx, event.StreamID(cmd.Course), &schoolv1.FreeSeat{})
	return err
}
