package runner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// Rejections returns every *RejectionError in an error's tree. A sink reports several rejections with errors.Join.
func Rejections(err error) []*RejectionError {
	switch err := err.(type) { //nolint:errorlint // this function does the unwrapping
	case *RejectionError:
		return []*RejectionError{err}
	case interface{ Unwrap() error }:
		return Rejections(err.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*RejectionError
		for _, inner := range err.Unwrap() {
			all = append(all, Rejections(inner)...)
		}

		return all
	}

	return nil
}

// deadLetterRejected turns the rejected events of the workers' batches into dead letters.
func deadLetterRejected(drafted []*worker, rejections []*RejectionError) error {
	byWorker := map[*worker][]*RejectionError{}
	for _, rejection := range rejections {
		i := slices.IndexFunc(drafted, func(w *worker) bool { return w.batch.contains(rejection) })
		if i < 0 {
			return fmt.Errorf("%w: the sink rejected an event at offset %d that was not in its batch: %s",
				event.ErrCorrupt, rejection.Offset, rejection.Err.Error())
		}

		w := drafted[i]
		if w.reader.aggregate.Personal { // dead letters and logs outlive an erasure
			rejection.Err = errors.New(personal.Redact(rejection.Err.Error()))
		}

		byWorker[w] = append(byWorker[w], rejection)
	}

	for w, rejected := range byWorker {
		w.deadLetter(rejected)
	}

	return nil
}
