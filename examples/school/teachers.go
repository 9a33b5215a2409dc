package school

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// maxTeachers is how many teachers a course may have.
const maxTeachers = 10

// teaching adds teachers to [Courses]. The policies in school.cedar use the relation "teachers", so that teachers see
// and manage only their own courses. docs/guides/policies.md#relations explains relations.
var teaching = []decider.Option{
	decider.Relation("teachers", (*schoolv1.Course).GetTeachers),
	decider.Handle(addTeacher, decider.Example(`{"teacher": "teacher-grace"}`)),
	decider.Handle(removeTeacher, decider.Example(`{"teacher": "teacher-grace"}`)),
	decider.Apply(func(s *schoolv1.Course, e *schoolv1.TeacherAdded) { s.Teachers = append(s.Teachers, e.Teacher) }),
	decider.Apply(func(s *schoolv1.Course, e *schoolv1.TeacherRemoved) {
		s.Teachers = slices.DeleteFunc(s.Teachers, func(teacher string) bool { return teacher == e.Teacher })
	}),
}

func addTeacher(c decider.CommandInfo, s *schoolv1.Course, cmd *schoolv1.AddTeacher) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case slices.Contains(s.Teachers, cmd.Teacher):
		return nil, nil
	case len(s.Teachers) >= maxTeachers:
		return nil, event.Reject("too_many_teachers", "course %s has %d teachers already", c.Stream, maxTeachers)
	}

	return decider.Events{&schoolv1.TeacherAdded{Teacher: cmd.Teacher}}, nil
}

func removeTeacher(c decider.CommandInfo, s *schoolv1.Course, cmd *schoolv1.RemoveTeacher) (decider.Events, error) {
	if !slices.Contains(s.Teachers, cmd.Teacher) {
		return nil, event.Reject("not_a_teacher", "%s does not teach %s", cmd.Teacher, c.Stream)
	}

	return decider.Events{&schoolv1.TeacherRemoved{Teacher: cmd.Teacher}}, nil
}
