package runner

import (
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

// Refusals returns every *Poison in an error's tree. A sink reports several with errors.Join.
func Refusals(err error) []*Poison {
	switch err := err.(type) { //nolint:errorlint // this function does the unwrapping
	case *Poison:
		return []*Poison{err}
	case interface{ Unwrap() error }:
		return Refusals(err.Unwrap())
	case interface{ Unwrap() []error }:
		var all []*Poison
		for _, inner := range err.Unwrap() {
			all = append(all, Refusals(inner)...)
		}

		return all
	}

	return nil
}

// parkRefused moves refused events from the batches of a round to their dead letters.
func parkRefused(round []*worker, refusals []*Poison) error {
	byWorker := map[*worker][]*Poison{}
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
