package school

import (
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// Courses count their taken seats. The students and the [Roster] record which student takes which course.
var Courses = decider.New[*schoolv1.Course]("course", boundary,
	decider.Handle(open, decider.Example(`{"title": "Go", "capacity": 20, "price": 9900}`)),
	decider.Handle(takeSeat, decider.Step), decider.Handle(freeSeat, decider.Step),
	decider.Apply(func(s *schoolv1.Course, e *schoolv1.CourseOpened) {
		s.Title = e.Title
		s.Capacity = e.Capacity
		s.Price = e.Price
	}),
	decider.Apply(func(s *schoolv1.Course, _ *schoolv1.SeatTaken) { s.Taken++ }),
	decider.Apply(func(s *schoolv1.Course, _ *schoolv1.SeatFreed) { s.Taken-- }),
).With(teaching...)

func open(c decider.CommandInfo, _ *schoolv1.Course, cmd *schoolv1.OpenCourse) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("course_exists", "course %s exists already", c.Stream)
	}

	return decider.Events{&schoolv1.CourseOpened{Title: cmd.Title, Capacity: cmd.Capacity, Price: cmd.Price}}, nil
}

func takeSeat(c decider.CommandInfo, s *schoolv1.Course, _ *schoolv1.TakeSeat) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case s.Taken >= s.Capacity:
		return nil, event.Reject("course_full", "all %d seats of %s are taken", s.Capacity, c.Stream)
	}

	return decider.Events{&schoolv1.SeatTaken{}}, nil
}

func freeSeat(decider.CommandInfo, *schoolv1.Course, *schoolv1.FreeSeat) (decider.Events, error) {
	return decider.Events{&schoolv1.SeatFreed{}}, nil
}
