package load

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// maxUnfinishedStreams limits unfinished.timed.
const maxUnfinishedStreams = 20_000

// step is a command, with what determines its place in the order.
type step struct {
	file         *plan.File
	time         time.Time
	isFirstOfRow bool
	// mayReact is true if reactors handle events of the command's log.
	mayReact bool
	// timed contains the streams whose deadlines the command can move: one, a whole boundary, or none.
	timed event.Address
}

// unfinished describes the commands that have been sent since the import has last waited for all consequences.
type unfinished struct {
	first *step
	// hasOneFile and hasOneTime are true if all of them have the file, and the time, of the first.
	hasOneFile, hasOneTime bool
	mayReact               bool
	timed                  map[event.Address]bool
}

func (u *unfinished) add(s step) {
	if u.first == nil {
		*u = unfinished{first: &s, hasOneFile: true, hasOneTime: true, timed: map[event.Address]bool{}}
	}

	u.hasOneFile = u.hasOneFile && s.file == u.first.file
	u.hasOneTime = u.hasOneTime && s.time.Equal(u.first.time)
	u.mayReact = u.mayReact || s.mayReact
	if s.timed != (event.Address{}) {
		u.timed[s.timed] = true
	}
}

// order makes the result of an import that of one command after the other, in which each saga ends before the next
// command, and each deadline fires before the commands with the same or a later time. It waits only where the program's
// structure or the user does not rule out a dependency.
type order struct {
	clock               *clock
	sameTimeIndependent bool
	// awaitOutcomes returns when all commands that have been sent have their outcomes.
	awaitOutcomes func()

	unfinished unfinished
	// These two are set when outcomes arrive.
	hasBegunChain, hasMovedDeadline atomic.Bool
}

// mustWait reports whether a command can depend on the consequences of the unfinished ones, or they on it.
func (u *unfinished) mustWait(s step, sameTimeIndependent, firesDeadlines bool) bool {
	if u.first == nil {
		return false
	}

	isSameTime := u.hasOneTime && s.time.Equal(u.first.time)
	switch {
	case len(u.timed) >= maxUnfinishedStreams:
		return true
	case s.file.Independent && (isSameTime || !firesDeadlines):
		return false
	case sameTimeIndependent && isSameTime && u.hasOneFile && s.file == u.first.file && s.isFirstOfRow:
		return false
	default:
		return s.mayReact || u.mayReact || u.timed[s.timed]
	}
}

// awaitTurn returns when a command may be sent.
func (o *order) awaitTurn(ctx context.Context, s step) error {
	if o.unfinished.mustWait(s, o.sameTimeIndependent, len(o.clock.deadlines) > 0) || o.clock.mayBeDueBy(s.time) {
		if err := o.finish(ctx, s.time); err != nil {
			return err
		}
	}

	o.unfinished.add(s)
	return nil
}

// observe notes the outcome of a row's command. It is safe for concurrent use.
func (o *order) observe(outcome *wire.Outcome) {
	if o.clock.reactions.beginsWith(outcome) {
		o.hasBegunChain.Store(true)
	}
	if outcome.HasAppended() && o.clock.watches(outcome.Address().Log()) {
		o.hasMovedDeadline.Store(true)
	}
}

// finish waits for the unfinished commands and their sagas, and then fires the deadlines that are due by a time.
func (o *order) finish(ctx context.Context, until time.Time) error {
	o.awaitOutcomes()
	if err := ctx.Err(); err != nil {
		return err
	}

	o.unfinished = unfinished{}
	if o.hasMovedDeadline.Swap(false) {
		o.clock.isCurrent = false
	}

	if o.hasBegunChain.Swap(false) {
		o.clock.isCurrent = false
		if err := o.clock.reactions.settle(ctx); err != nil {
			return err
		}
	}

	return o.clock.advance(ctx, until)
}
