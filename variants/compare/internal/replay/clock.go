package replay

import (
	"cmp"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// clock fires the deadlines of both runtimes as the running system would have.
//
// That is by the recorded time, except while an import has paused them. They then fire by the times of its rows. The
// log shows that such a pause has ended when nothing is overdue any more, or when the system fires a deadline itself.
type clock struct {
	whole *whole
	// now is when the comparison began.
	now time.Time
	// isCanceled returns an error if the comparison must end.
	isCanceled func() error

	// importedAt is the recorded time of the latest imported command, or zero if the deadlines are not paused.
	importedAt time.Time
	// reached is the latest effective time of the imports during this pause.
	reached time.Time
}

// advanceTo fires the deadlines that precede a command from outside, or that of a deadline.
func (c *clock) advanceTo(past *pastDecision) error {
	if past.command == nil || len(c.whole.cfg.App.Deadlines) == 0 {
		return nil
	}

	isImported := causation.IsImported(past.command)
	if !isImported && (past.isInternal || !c.isOverdue()) {
		c.importedAt, c.reached = time.Time{}, time.Time{}
	}

	if c.importedAt.IsZero() {
		if err := c.fireUntil(past.at.decided, (*inmemory.Runtime).FirstTimer); err != nil {
			return err
		}
	}

	if !isImported {
		return nil
	}

	c.importedAt = past.at.decided
	if !past.hasOwnTime && !past.isInternal {
		return nil
	}

	if past.at.effective.After(c.reached) {
		c.reached = past.at.effective
	}

	if past.isInternal || !c.keepsStreamsApart(past) {
		return c.fireUntil(past.at.effective, (*inmemory.Runtime).FirstTimer)
	}

	firstOfStream := func(r *inmemory.Runtime) (inmemory.Timer, bool) { return r.FirstTimerOf(past.command.Address()) }
	return c.fireUntil(past.at.effective, firstOfStream)
}

// keepsStreamsApart reports whether an import has kept only the order of each stream, because nothing connects the
// streams of a command's log. Other streams may then still get rows with earlier times.
func (c *clock) keepsStreamsApart(past *pastDecision) bool {
	app := &c.whole.cfg.App
	isRead := slices.ContainsFunc(app.Consumers, func(consumer consumerinfo.Description) bool {
		return consumer.Kind == consumerinfo.Reactor && consumer.ReadsAny(past.log.Name)
	})
	return !isRead && (past.log.Members == nil || !app.hasDeadlines(past.log.Name))
}

// isOverdue reports whether the control has a deadline that was due when the latest row was imported.
func (c *clock) isOverdue() bool {
	first, exists := c.whole.sides[control].FirstTimer()
	return exists && !first.Due.After(c.importedAt)
}

// end fires the deadlines that are due after the last command.
func (c *clock) end() error {
	until := c.now
	if c.isOverdue() {
		until = c.reached
	}

	if c.whole.begun.IsZero() { // A range without commands can have deadlines.
		c.whole.begun = c.now
	}

	return c.fireUntil(until, (*inmemory.Runtime).FirstTimer)
}

// fireUntil fires the timers that firstOf returns, under both variants, up to a time or the end of the range.
func (c *clock) fireUntil(until time.Time, firstOf func(*inmemory.Runtime) (inmemory.Timer, bool)) error {
	w := c.whole
	for !w.begun.IsZero() {
		first, exists := firstOf(w.sides[control])
		if other, otherExists := firstOf(w.sides[candidate]); otherExists && (!exists || other.Before(first)) {
			first, exists = other, true
		}

		isTooLate := !isWithin(first.Due, time.Time{}, w.cfg.To) || !isWithin(first.Due, time.Time{}, w.cfg.EffectiveTo)
		if !exists || first.Due.After(until) || isTooLate {
			break
		}

		for _, runtime := range w.sides {
			runtime.Fire(first)
		}

		if err := cmp.Or(w.endStep(), w.worlds.trim(), c.isCanceled()); err != nil {
			return err
		}
	}

	return nil
}
