package inmemory

import (
	"cmp"
	"container/heap"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// timer is a deadline of one stream.
type timer struct {
	timerKey
	due time.Time
	// index is the position in the queue, or -1 if the timer is not queued.
	index int
	// attempts counts the commands since the stream has changed. firings counts those at the time firedAt.
	attempts, firings int
	firedAt           time.Time
}

type timerKey struct {
	// deadline is an index of Config.Deadlines.
	deadline int
	stream   event.Address
}

// compare orders timers by their times, and then by the order of the deadlines, by tenant and by ID.
func (t *timer) compare(other *timer) int {
	if order := cmp.Or(t.due.Compare(other.due), t.deadline-other.deadline); order != 0 {
		return order
	}

	return cmp.Or(cmp.Compare(t.stream.Tenant, other.stream.Tenant), cmp.Compare(t.stream.Stream, other.stream.Stream))
}

// queue is a heap of timers.
type queue []*timer

func (q queue) Len() int           { return len(q) }
func (q queue) Less(i, j int) bool { return q[i].compare(q[j]) < 0 }

func (q queue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].index, q[j].index = i, j
}

func (q *queue) Push(added any) {
	added.(*timer).index = len(*q)
	*q = append(*q, added.(*timer))
}

func (q *queue) Pop() any {
	last := (*q)[len(*q)-1]
	last.index = -1
	*q = (*q)[:len(*q)-1]
	return last
}

// timers contains the deadlines of all streams. A timer that is set is either queued or stuck.
type timers struct {
	all   map[timerKey]*timer
	queue queue
	// stuck contains the timers whose commands have left them due. A real system repeats such a command every minute.
	// Here, it is repeated when its stream changes, and at the end of each move of the clock.
	stuck map[*timer]DeadJob
	// cleared contains the timers that have been cleared since the last call of forgetCleared.
	cleared map[*timer]bool
}

func newTimers() timers {
	return timers{all: map[timerKey]*timer{}, stuck: map[*timer]DeadJob{}, cleared: map[*timer]bool{}}
}

// forgetCleared frees the timers that are not set. Until then, they count the firings of a loop that sets them again.
func (ts *timers) forgetCleared() {
	for t := range ts.cleared {
		delete(ts.all, t.timerKey)
	}

	if len(ts.cleared) > 0 {
		ts.cleared = map[*timer]bool{}
	}
}

// next returns the earliest time of a queued timer.
func (ts *timers) next() (due time.Time, ok bool) {
	if len(ts.queue) == 0 {
		return due, false
	}

	return ts.queue[0].due, true
}

// stop takes a timer out of the queue, or out of the stuck ones.
func (ts *timers) stop(t *timer) {
	delete(ts.stuck, t)
	if t.index >= 0 {
		heap.Remove(&ts.queue, t.index)
	}
}

func (ts *timers) retryStuck() {
	for t := range ts.stuck {
		heap.Push(&ts.queue, t)
	}

	clear(ts.stuck)
}

func (ts *timers) stuckJobs() (jobs []DeadJob) {
	for _, t := range slices.SortedFunc(maps.Keys(ts.stuck), (*timer).compare) {
		jobs = append(jobs, ts.stuck[t])
	}

	return jobs
}

// setTimers sets the timers of a stream that has a new state.
func (r *Runtime) setTimers(stream event.Address, state any) {
	for i := range r.cfg.Deadlines {
		deadline := &r.cfg.Deadlines[i]
		if deadline.Type.Name != stream.Aggregate {
			continue
		}

		key := timerKey{deadline: i, stream: stream}
		t := r.timers.all[key]
		due := aggregates.DeadlineOf(state, deadline.Path)
		if t == nil && due == nil {
			continue
		}
		if t == nil {
			t = &timer{timerKey: key, index: -1}
			r.timers.all[key] = t
		}

		r.timers.stop(t)
		if due == nil {
			r.timers.cleared[t] = true
			continue
		}

		delete(r.timers.cleared, t)
		t.due = aggregates.DueTime(due.AsTime())
		t.attempts = 0
		heap.Push(&r.timers.queue, t)
	}
}

// maxFirings limits how often a deadline fires for a stream while the clock stands still. It ends a loop, but lets a
// daily deadline catch up on two centuries.
const maxFirings = 100_000

var (
	errLoop     = fmt.Errorf("it has fired %d times without becoming due in the future", maxFirings)
	errNoEvents = errors.New("it has no events, so the stream stays due: its events must clear or move the deadline")
	errPrepared = errors.New("it has prepared fields, which need a running application")
)

// fireDeadline sends the command of the earliest deadline that is due, and reports whether there was one.
func (r *Runtime) fireDeadline() bool {
	if due, ok := r.timers.next(); !ok || due.After(r.now) {
		return false
	}

	r.fireTimer(r.timers.queue[0])
	return true
}

// fireTimer sends the command of a queued timer.
func (r *Runtime) fireTimer(t *timer) {
	r.timers.stop(t)
	deadline := r.cfg.Deadlines[t.deadline]
	if err := r.fire(deadline, t); err != nil {
		r.timers.stuck[t] = DeadJob{
			Consumer: deadline.Name(), Stream: t.stream, Command: deadline.Command,
			Err: fmt.Errorf("%s of %s: %w", deadline.CommandType(), t.stream, err),
		}
	}
}

// fire sends the command of a timer. It returns an error unless that has set or cleared the timer.
func (r *Runtime) fire(deadline aggregates.Deadline, t *timer) error {
	if !t.firedAt.Equal(r.now) {
		t.firedAt, t.firings = r.now, 0
	}

	t.firings++
	if t.firings > maxFirings {
		return errLoop
	}
	if commandType, _ := deadline.Type.CommandOf(deadline.CommandType()); commandType.Prepared != "" {
		return errPrepared
	}

	command := causation.DeadlineCommand(deadline, t.stream, r.Load(t.stream).Version, t.due, t.attempts)
	command.Principal = reactorPrincipal
	t.attempts++
	result := r.execute(&command, codec.Clone(deadline.Command))
	if result.Err == nil && len(result.Events) == 0 {
		return errNoEvents
	}

	return result.Err
}
