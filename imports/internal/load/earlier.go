package load

import (
	"cmp"
	"iter"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
)

// effects contains the commands of a row that have appended events. The value is true if the command was signed.
type effects map[effect]bool

type effect struct {
	ID, Aggregate string
	Stream        event.StreamID
}

func (e effects) includes(stream event.StreamID) bool {
	for done := range e {
		if done.Stream == stream {
			return true
		}
	}

	return false
}

// rowEffects is an element of the result of findEarlier.
type rowEffects struct {
	Row     string
	Effects effects
}

// withEarlier calls visit for each entry of the plan, with its effects in earlier, which is the result of findEarlier.
func (r *run) withEarlier(earlier *spill.File, visit func(*plan.Entry, effects) error) error {
	next, stop := iter.Pull2(plan.Decode[rowEffects](earlier))
	defer stop()

	upcoming, upcomingErr, _ := next()
	for entry, err := range r.Plan.Entries() {
		if err := cmp.Or(err, upcomingErr); err != nil {
			return err
		}

		var found effects
		if upcoming != nil && upcoming.Row == entry.ID {
			found = upcoming.Effects
			upcoming, upcomingErr, _ = next()
		}

		if err := visit(entry, found); err != nil {
			return err
		}
	}

	return nil
}

// divide returns the indexes of the entry's commands that have taken effect before, and of the others. The first are
// sent only so that the processor compares them. It returns neither if the row no longer has all its earlier commands.
func (r *run) divide(entry *sentEntry, earlier effects) (repeated, fresh []int) {
	var uncompared []int
	for i, command := range entry.Commands {
		wasSigned, isRepeated := earlier[effect{command.ID, r.Plan.Targets[command.Type].Name, command.Stream}]
		switch {
		case !isRepeated && earlier.includes(command.Stream) && entry.File().IsRenamed: // It has had another type.
			uncompared = append(uncompared, i)
		case !isRepeated:
			fresh = append(fresh, i)
		case wasSigned == r.IsSigned:
			repeated = append(repeated, i)
		default: // The processor would take it for the command of another sender, and apply it again.
			uncompared = append(uncompared, i)
		}
	}

	if len(repeated)+len(uncompared) < len(earlier) {
		entry.hasChanged = true
		return nil, nil
	}

	for _, i := range uncompared {
		entry.results[i].kind = notCompared
	}

	return repeated, fresh
}
