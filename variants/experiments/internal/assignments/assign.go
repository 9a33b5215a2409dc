package assignments

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// plans contains all experiments at a point in time. It is immutable.
type plans struct {
	all map[event.StreamID]*entry
	// running contains the running experiments of each aggregate type, in the order in which they were started.
	running map[string][]*entry
}

// entry is an experiment in the form that is needed to assign variants.
type entry struct {
	id     string
	state  experiment.State
	broken bool // an event could not be applied, so the experiment counts as stopped
}

// newEntry converts the folded state of an experiment. It logs a warning for each variant of a running experiment that
// is not registered.
func (f *Follower) newEntry(id event.StreamID, folded *stream) (*entry, error) {
	text, err := f.cfg.Experiment.Codec.JSON(folded.State)
	if err != nil {
		return nil, err
	}

	state, err := experiment.ParseState(text)
	if err != nil {
		return nil, err
	}

	exp := &entry{id: string(id), state: state, broken: folded.broken}
	typ := f.cfg.Types[state.Plan.Aggregate]
	if !exp.isRunning() || typ == nil {
		return exp, nil
	}

	for _, variant := range []string{state.Plan.Control, state.Plan.Candidate} {
		if !slices.Contains(typ.Variants(), variant) {
			f.cfg.Logger.Warn("an experiment has a variant that is not registered; the default variant decides "+
				"for its units, and they are not counted",
				"experiment", exp.id, "aggregate", typ.Name, "variant", variant, "registered", typ.Variants())
		}
	}

	return exp, nil
}

func (e *entry) isRunning() bool { return e.state.Status == experiment.Running && !e.broken }

// compareByStart orders experiments by their start time. A unit belongs to the first experiment that covers it. A new
// experiment therefore takes no units from running experiments. However, raising the coverage of an earlier experiment
// may take units from a later one.
func compareByStart(a, b *entry) int {
	return cmp.Or(startTime(a).Compare(startTime(b)), cmp.Compare(a.id, b.id))
}

func startTime(exp *entry) time.Time {
	if exp.state.StartedAt == nil {
		return time.Time{}
	}

	return *exp.state.StartedAt
}

// Tries reports whether a running experiment tests variants of the aggregate type.
func (f *Follower) Tries(aggregate string) bool { return len(f.current.Load().running[aggregate]) > 0 }

// Assign returns the assignment of a command of the aggregate type in text form, or "" if no experiment covers the
// command. unitOf returns the command's unit of the given kind, or "" if that unit is not known. If several experiments
// cover the unit, the command belongs to the experiment that was started first.
func (f *Follower) Assign(aggregate string, unitOf func(kind string) string) string {
	for _, exp := range f.current.Load().running[aggregate] {
		unit := unitOf(exp.state.Plan.Unit)
		if variant, ok := exp.state.Plan.Variant(exp.id, unit); ok {
			return wire.Assignment{Experiment: exp.id, Variant: variant, Unit: unit}.String()
		}
	}

	return ""
}

// IsSticky reports whether the streams of an aggregate type keep their assignments to an experiment. They do while the
// experiment is running, unless its unit is the user: several users can send commands to one stream.
func (f *Follower) IsSticky(aggregate, id string) bool {
	exp := f.current.Load().all[event.StreamID(id)]
	if exp == nil || !exp.isRunning() {
		return false
	}

	return exp.state.Plan.Aggregate == aggregate && exp.state.Plan.Unit != experiment.User
}

// Variant returns the variant that a unit sees in an experiment. The error wraps event.ErrNotFound if there is no such
// experiment.
func (f *Follower) Variant(id event.StreamID, unit string) (experiment.Shown, error) {
	current := f.current.Load()
	exp := current.all[id]
	if exp == nil {
		return experiment.Shown{}, fmt.Errorf("experiment %s: %w", id, event.ErrNotFound)
	}

	shown := experiment.Shown{Variant: exp.state.Plan.Control, Experiment: exp.id, Status: exp.state.Status}
	typ := f.cfg.Types[exp.state.Plan.Aggregate]
	if typ != nil {
		// The default variant serves unassigned units. It is not necessarily the control of the plan.
		shown.Variant = typ.Variants()[0]
	}

	variant, assignedBy := current.findVariant(exp, unit)
	if assignedBy != nil && (typ == nil || slices.Contains(typ.Variants(), variant)) {
		shown.Variant = variant
		shown.Assigned = assignedBy == exp
	}

	return shown, nil
}

// StartedBefore returns the IDs of the running experiments on the same aggregate type that were started before the
// given experiment. A unit that one of them covers cannot take part in the given experiment. It returns nil if the
// given experiment is not running.
func (f *Follower) StartedBefore(id event.StreamID) (earlier []string) {
	current := f.current.Load()
	exp := current.all[id]
	if exp == nil || !exp.isRunning() {
		return nil
	}

	for _, other := range current.running[exp.state.Plan.Aggregate] {
		if other == exp {
			break
		}

		earlier = append(earlier, other.id)
	}

	return earlier
}

// Overdue returns the running experiments whose planned end is not after now, in no particular order.
func (f *Follower) Overdue(now time.Time) (ids []event.StreamID) {
	for id, exp := range f.current.Load().all {
		end := exp.state.Plan.EndsAt
		if exp.isRunning() && end != nil && !now.Before(*end) {
			ids = append(ids, id)
		}
	}

	return ids
}

// findVariant returns the variant that serves a unit, and the experiment that assigned the variant. That experiment is
// exp or another experiment on the same aggregate type. assignedBy is nil if no experiment covers the unit.
func (p *plans) findVariant(exp *entry, unit string) (variant string, assignedBy *entry) {
	for _, other := range p.running[exp.state.Plan.Aggregate] {
		assigned, covered := other.state.Plan.Variant(other.id, unit)
		if covered && other.state.Plan.Unit == exp.state.Plan.Unit {
			return assigned, other
		}
	}

	return "", nil
}
