package personaldata

import (
	"context"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
)

// ambiguousError is the error for a number that is the ID of a stream in several aggregate types. Each type usually has
// its own sequence, so guest 17 and employee 17 are probably two people. Other IDs are not equal by chance.
type ambiguousError struct {
	// streams contains names such as "guest/17".
	streams []string
}

func (e *ambiguousError) Error() string {
	return fmt.Sprintf("the subject is the ID of %s, which may be different people; name all aggregate types that "+
		"have the data of the person whom you mean (on the command line, with --aggregates)",
		strings.Join(e.streams, " and "))
}

func (*ambiguousError) Unwrap() error { return event.ErrInvalid }

// streamsOf returns the streams that have or had the data of a target, or an ambiguousError. An erased stream counts,
// too, because the repetition of its erasure must not reach the other person.
func (s service) streamsOf(ctx context.Context, target erasure.Target) ([]erasure.Stream, error) {
	streams, err := s.store().Streams(ctx, target)
	isNumber := target.Subject != "" && strings.Trim(target.Subject, "0123456789") == ""
	if err != nil || !isNumber || len(target.Types) > 0 {
		return streams, err
	}

	var namesakes []string
	for _, stream := range streams {
		if string(stream.ID) == target.Subject {
			namesakes = append(namesakes, nameOf(stream).String())
		}
	}

	if len(namesakes) > 1 {
		return nil, &ambiguousError{streams: namesakes}
	}

	return streams, nil
}
