package runner

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Rejections returns every *RejectionError in an error's tree. A sink reports several rejections with errors.Join.
func Rejections(err error) []*readmodel.RejectionError {
	switch err := err.(type) { //nolint:errorlint // this function does the unwrapping
	case *readmodel.RejectionError:
		return []*readmodel.RejectionError{err}
	case interface{ Unwrap() error }:
		return Rejections(err.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*readmodel.RejectionError
		for _, inner := range err.Unwrap() {
			all = append(all, Rejections(inner)...)
		}

		return all
	}

	return nil
}

// deadLetterRejected turns the rejected events of the workers' batches into dead letters.
func deadLetterRejected(drafted []*worker, rejections []*readmodel.RejectionError) error {
	byWorker := map[*worker][]*readmodel.RejectionError{}
	for _, rejection := range rejections {
		i := slices.IndexFunc(drafted, func(w *worker) bool { return containsRejected(&w.batch, rejection) })
		if i < 0 {
			return fmt.Errorf("%w: the sink rejected an event at offset %d that was not in its batch: %s",
				event.ErrCorrupt, rejection.Offset, rejection.Err.Error())
		}

		w := drafted[i]
		rejection.Err = w.reader.aggregate.Redact(rejection.Err)
		byWorker[w] = append(byWorker[w], rejection)
	}

	for w, rejected := range byWorker {
		w.deadLetter(rejected)
	}

	return nil
}

// redactFailure removes quoted values from the error of a batch that may have had personal data, because the error is
// logged and shown as a status. Errors about the state of the sink stay unchanged: they quote commands for operators.
func redactFailure(drafted []*worker, err error) error {
	i := slices.IndexFunc(drafted, func(w *worker) bool { return w.reader.aggregate.Personal })
	if i < 0 || errors.Is(err, event.ErrCorrupt) || errors.Is(err, event.ErrConfig) {
		return err
	}

	return drafted[i].reader.aggregate.Redact(err)
}
