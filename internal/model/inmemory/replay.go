package inmemory

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The methods of this file replay a log. Their caller decides when deadlines fire, because a log with an import has two
// clocks: that of the rows, and that on which they were recorded. Deliver gets no events from them.

// Apply appends a recorded event to its stream, without waking the reactors. body is nil for a retired event.
func (r *Runtime) Apply(e *event.Envelope, body any) {
	snapshot := r.Load(e.Address())
	snapshot.State = r.Type(e.Aggregate).Evolve(snapshot.State, body)
	snapshot.Version++
	snapshot.RecordedTime = e.RecordedTime
	r.Adopt(e.Address(), snapshot)
}

// Adopt replaces a stream, and sets its deadlines.
func (r *Runtime) Adopt(stream event.Address, snapshot aggregates.Snapshot) {
	r.timers.forgetCleared()
	r.Store(stream, snapshot)
	r.setTimers(stream, snapshot.State)
}

// Replay decides a command at its recorded time, and runs its saga. The processor has validated its body.
func (r *Runtime) Replay(cmd wire.Command, body proto.Message) {
	r.timers.forgetCleared()
	r.now = cmd.RecordedTime
	r.command = cmd
	r.validated = body
	r.execute(&r.command, body)
	r.runReactors()
}

// SetNow sets the recorded time, for a command whose results are adopted.
func (r *Runtime) SetNow(now time.Time) { r.now = now }

// Timer is a deadline of a stream, with its due time.
type Timer struct {
	key timerKey
	Due time.Time
}

// Before reports whether a timer fires before another.
func (t Timer) Before(other Timer) bool {
	return (&timer{timerKey: t.key, due: t.Due}).compare(&timer{timerKey: other.key, due: other.Due}) < 0
}

// FirstTimer returns the timer that fires next. Timers whose commands have left them due wait until their streams
// change.
func (r *Runtime) FirstTimer() (_ Timer, exists bool) {
	if len(r.timers.queue) == 0 {
		return Timer{}, false
	}

	first := r.timers.queue[0]
	return Timer{first.timerKey, first.due}, true
}

// FirstTimerOf is like FirstTimer, for one stream.
func (r *Runtime) FirstTimerOf(stream event.Address) (first Timer, exists bool) {
	for i, deadline := range r.cfg.Deadlines {
		if deadline.Type.Name != stream.Aggregate {
			continue
		}

		if t := r.timers.all[timerKey{i, stream}]; t != nil && t.index >= 0 && (!exists || t.due.Before(first.Due)) {
			first, exists = Timer{t.timerKey, t.due}, true
		}
	}

	return first, exists
}

// Fire sends the command of a timer, and runs its saga. It does nothing unless this runtime has that timer.
func (r *Runtime) Fire(wanted Timer) {
	t := r.timers.all[wanted.key]
	if t == nil || t.index < 0 || !t.due.Equal(wanted.Due) {
		return
	}

	// An import fires a deadline long after its due time. One that uses the time of its firing is taken to be on time.
	if t.due.After(r.now) || !r.cfg.Deadlines[t.deadline].UsesDueTime {
		r.now = t.due
	}

	r.fireTimer(t)
	r.runReactors()
}

// HasDeadJobs reports whether TakeDeadJobs would return more than 0.
func (r *Runtime) HasDeadJobs() bool { return len(r.deadJobs) > 0 }

// TakeDeadJobs returns the number of the dead jobs of reactors, and frees their memory.
func (r *Runtime) TakeDeadJobs() int {
	count := len(r.deadJobs)
	r.deadJobs = nil
	return count
}
