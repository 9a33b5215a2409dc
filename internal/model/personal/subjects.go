package personal

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// MaxSubject is the maximum length of a subject's ID in bytes.
const MaxSubject = 256

// CheckSubject returns an error that wraps event.ErrInvalid if id cannot identify a subject. The error does not quote
// the ID, because an invalid ID is often personal data in the wrong field.
func CheckSubject(id string) error {
	if id == "" || len(id) > MaxSubject || !utf8.ValidString(id) || strings.ContainsRune(id, 0) {
		return fmt.Errorf("%w: the ID of a subject must be 1 to %d bytes of UTF-8 without U+0000",
			event.ErrInvalid, MaxSubject)
	}

	return nil
}

// CheckSubjects returns an *event.Rejection if a personal field of a new event is set, but the field with its subject
// is empty or invalid. The erasure of the person would not find such data. The rejection contains no values.
func CheckSubjects(message proto.Message) (err error) {
	Each(message, func(parent protoreflect.Message, mark Mark) {
		switch id := mark.SubjectIn(parent); {
		case mark.Subject == nil:
		case id == "":
			err = event.Reject(wire.CodeInvalidDataSubject, "the personal field %s is set, but its subject %s is empty",
				mark.Field.FullName(), mark.Subject.Name())
		case CheckSubject(id) != nil:
			err = event.Reject(wire.CodeInvalidDataSubject, "the personal field %s is set, but its subject %s is not "+
				"valid: it must be at most %d bytes of UTF-8 without U+0000",
				mark.Field.FullName(), mark.Subject.Name(), MaxSubject)
		}
	})
	return err
}
