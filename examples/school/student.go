package school

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// maxCourses is how many courses a student may take at a time.
const maxCourses = 3

// students is the aggregate without its transactions, because they refer to it. The application registers [Students].
var students = decider.New[*schoolv1.Student]("student", boundary, decider.OwnedByID(),
	decider.Unique("email", decider.IgnoreCase),
	decider.Handle(register, decider.Example(`{"name": "Ada", "email": "ada@example.org"}`)),
	decider.Handle(changeEmail),
	decider.Handle(join, decider.Step), decider.Handle(leave, decider.Step),
	decider.Apply(func(s *schoolv1.Student, e *schoolv1.StudentRegistered) { s.Name, s.Email = e.Name, e.Email }),
	decider.Apply(func(s *schoolv1.Student, e *schoolv1.EmailChanged) { s.Email = e.Email }),
	decider.Apply(func(s *schoolv1.Student, e *schoolv1.CourseJoined) { s.Courses = append(s.Courses, e.Course) }),
	decider.Apply(func(s *schoolv1.Student, e *schoolv1.CourseLeft) {
		s.Courses = slices.DeleteFunc(s.Courses, func(c string) bool { return c == e.Course })
	}))

func register(c decider.CommandInfo, _ *schoolv1.Student, cmd *schoolv1.RegisterStudent) (decider.Events, error) {
	if c.Version > 0 {
		return nil, event.Reject("student_exists", "student %s is registered already", c.Stream)
	}

	return decider.Events{&schoolv1.StudentRegistered{Name: cmd.Name, Email: cmd.Email}}, nil
}

func changeEmail(c decider.CommandInfo, s *schoolv1.Student, cmd *schoolv1.ChangeEmail) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case s.Email == cmd.Email:
		return nil, nil
	}

	return decider.Events{&schoolv1.EmailChanged{Email: cmd.Email}}, nil
}

func join(c decider.CommandInfo, s *schoolv1.Student, cmd *schoolv1.JoinCourse) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case slices.Contains(s.Courses, cmd.Course):
		return nil, event.Reject("already_enrolled", "student %s takes %s already", c.Stream, cmd.Course)
	case len(s.Courses) >= maxCourses:
		return nil, event.Reject("too_many_courses", "student %s takes %d courses already", c.Stream, maxCourses)
	}

	return decider.Events{&schoolv1.CourseJoined{Course: cmd.Course}}, nil
}

func leave(c decider.CommandInfo, s *schoolv1.Student, cmd *schoolv1.LeaveCourse) (decider.Events, error) {
	if !slices.Contains(s.Courses, cmd.Course) {
		return nil, event.Reject("not_enrolled", "student %s does not take %s", c.Stream, cmd.Course)
	}

	return decider.Events{&schoolv1.CourseLeft{Course: cmd.Course}}, nil
}

// missing rejects a command to a stream that does not exist: student_unknown, course_unknown, wallet_unknown.
func missing(c decider.CommandInfo) error {
	return event.Reject(c.Aggregate+"_unknown", "there is no %s %s", c.Aggregate, c.Stream)
}
