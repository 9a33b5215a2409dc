package personal

import (
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// CheckSubjects returns an error if a personal field of a new event is set, but the field with its subject is empty.
// The erasure of the person would not find such data. The error wraps event.ErrInvalid.
func CheckSubjects(message proto.Message) (err error) {
	Each(message, func(parent protoreflect.Message, mark Mark) {
		if mark.Subject != nil && mark.SubjectIn(parent) == "" {
			err = fmt.Errorf("%w: the personal field %s is set, but its subject %s is empty",
				event.ErrInvalid, mark.Field.FullName(), mark.Subject.Name())
		}
	})
	return err
}
