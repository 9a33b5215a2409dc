package runner

import (
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// Rejections returns every *Poison in an error's tree. A sink reports several with errors.Join.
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

// parkRefused moves refused events from the batches of a round to their dead letters.
func parkRefused(round []*worker, refusals []*RejectionError) error {
	byWorker := map[*worker][]*RejectionError{}
	for _, p := range refusals {
		at := slices.IndexFunc(round, func(w *worker) bool { return w.batch.holds(p) })
		if at < 0 {
			return fmt.Errorf("%w: the sink refused an event at offset %d that was not in its batch: %s",
				event.ErrCorrupt, p.Offset, p.Err.Error())
		}

		byWorker[round[at]] = append(byWorker[round[at]], p)
	}

	for w, own := range byWorker {
		w.cut(own)
	}

	return nil
}
