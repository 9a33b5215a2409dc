package assignments

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/experiments/internal/experiment"
)

// plans has all experiments at a point in time. It is immutable.
type plans struct {
	all map[event.StreamID]*one
	// running has the running experiments of each aggregate type, in the order in which they were started.
	running map[string][]*one
}

// one is an experiment.
type one struct {
	id     string
	state  experiment.State
	broken bool
}

func (f *Follower) one(id event.StreamID, s *followed) (*one, error) {
	text, err := f.cfg.Experiment.Codec.JSON(s.State)
	if err != nil {
		return nil, err
	}

	o := &one{id: string(id), broken: s.broken}
	if o.state, err = experiment.ParseState(text); err != nil {
		return nil, err
	}

	if typ := f.cfg.Tried[o.state.Plan.Aggregate]; o.runs() && typ != nil {
		for _, v := range []string{o.state.Plan.Control, o.state.Plan.Candidate} {
			if !slices.Contains(typ.Variants(), v) {
				f.cfg.Logger.Warn("an experiment has a variant that is not registered; the default variant decides "+
					"for its units, and they are not counted",
					"experiment", o.id, "aggregate", typ.Name, "variant", v, "registered", typ.Variants())
			}
		}
	}

	return o, nil
}

func (o *one) runs() bool { return o.state.Status == experiment.Running && !o.broken }

// before orders experiments by their start. So a new experiment takes no units from those that are running, but
// widening an earlier one may take units from a later one.
func before(a, b *one) int {
	return cmp.Or(started(a).Compare(started(b)), cmp.Compare(a.id, b.id))
}

func started(o *one) time.Time {
	if o.state.StartedAt == nil {
		return time.Time{}
	}

	return *o.state.StartedAt
}

// Tries reports whether a running experiment tries variants of the aggregate type.
func (f *Follower) Tries(aggregate string) bool { return len(f.known.Load().running[aggregate]) > 0 }

// Assign returns the assignment of a command of the aggregate type, in text form, or "" if no experiment has it. unit
// returns the command's unit of the given kind, or "" if it is not known. If several experiments cover the unit, the
// command belongs to the one that was started first.
func (f *Follower) Assign(aggregate string, unit func(kind string) string) string {
	for _, o := range f.known.Load().running[aggregate] {
		u := unit(o.state.Plan.Unit)
		if v, ok := o.state.Plan.Variant(o.id, u); ok {
			return event.Assignment{Experiment: o.id, Variant: v, Unit: u}.String()
		}
	}

	return ""
}

// Variant returns what a unit sees of an experiment. The error wraps event.ErrNotFound if there is no such experiment.
func (f *Follower) Variant(id event.StreamID, unit string) (experiment.Shown, error) {
	k := f.known.Load()
	o := k.all[id]
	if o == nil {
		return experiment.Shown{}, fmt.Errorf("experiment %s: %w", id, event.ErrNotFound)
	}

	shown := experiment.Shown{Variant: o.state.Plan.Control, Experiment: o.id, Status: o.state.Status}
	typ := f.cfg.Tried[o.state.Plan.Aggregate]
	if typ != nil { // the default decides where no experiment does; the plan's control may be another variant
		shown.Variant = typ.Variants()[0]
	}

	v, by := k.decides(o, unit)
	if by != nil && (typ == nil || slices.Contains(typ.Variants(), v)) {
		shown.Variant, shown.Assigned = v, by == o
	}

	return shown, nil
}

// Ahead returns the running experiments on the same aggregate type that were started before this one, and therefore
// take the units that they cover. It returns nil if the experiment is not running.
func (f *Follower) Ahead(id event.StreamID) (ahead []string) {
	k := f.known.Load()
	o := k.all[id]
	if o == nil || !o.runs() {
		return nil
	}

	for _, other := range k.running[o.state.Plan.Aggregate] {
		if other == o {
			break
		}

		ahead = append(ahead, other.id)
	}

	return ahead
}

// decides returns the variant that decides for a unit, and the experiment that assigned it: o, or another one on the
// same aggregate type. by is nil if no experiment has the unit.
func (k *plans) decides(o *one, unit string) (variant string, by *one) {
	for _, other := range k.running[o.state.Plan.Aggregate] {
		if v, ok := other.state.Plan.Variant(other.id, unit); ok && other.state.Plan.Unit == o.state.Plan.Unit {
			return v, other
		}
	}

	return "", nil
}
