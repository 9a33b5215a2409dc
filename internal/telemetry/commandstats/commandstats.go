// Package commandstats measures the last minute: how many commands were decided, which were refused, and how long
// something took. It has constant memory and needs no other process.
package commandstats

import (
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// kept is how many durations and refusals a name has at most; only the latest count.
	kept, refusals = 512, 5
	// within is the time over which rates are averaged. It is short, so that they follow what happens.
	within = 10
)

// Meter measures by name. The zero value is ready to use. It is safe for concurrent use.
type Meter struct {
	// Now defaults to time.Now.
	Now func() time.Time

	mu sync.Mutex
	of map[string]*minute
}

type minute struct {
	seconds [60]second
	took    []sample // a ring that begins at next
	next    int
	refused []event.Outcome // the latest first
}

type second struct {
	unix                      int64
	commands, events, refused int
}

type sample struct {
	at   time.Time
	took time.Duration
}

// Numbers are what a Meter knows about a name.
type Numbers struct {
	// Commands and Events are per second.
	Commands, Events float64
	// Minute has the events of each of the last 59 seconds, the oldest first, without the current one.
	Minute []int
	// Refused is how many commands were refused during the last minute. Refusals are the latest ones of any time,
	// without their states.
	Refused  int
	Refusals []event.Outcome
	// P50 and P99 are percentiles of the last minute, or of its latest 512 durations; 0 if there were none.
	P50, P99 time.Duration
}

func (m *Meter) now() time.Time {
	if m.Now != nil {
		return m.Now()
	}

	return time.Now()
}

// minute returns that of a name. The caller holds the lock.
func (m *Meter) minute(name string) *minute {
	if m.of == nil {
		m.of = map[string]*minute{}
	}
	if m.of[name] == nil {
		m.of[name] = &minute{}
	}

	return m.of[name]
}

// Decided counts an outcome for its aggregate type.
func (m *Meter) Decided(o event.Outcome) {
	unix := m.now().Unix()
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.minute(o.Address().Log())
	s := &w.seconds[unix%int64(len(w.seconds))]
	if s.unix != unix {
		*s = second{unix: unix}
	}

	s.commands++
	if !o.Replayed {
		s.events += len(o.Events)
	}

	if o.Kind != event.Accepted {
		s.refused++
		o.State, o.Digest = nil, nil
		w.refused = append([]event.Outcome{o}, w.refused[:min(len(w.refused), refusals-1)]...)
	}
}

// Took adds how long something took.
func (m *Meter) Took(name string, took time.Duration) {
	s := sample{m.now(), took}
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.minute(name)
	if len(w.took) < kept {
		w.took = append(w.took, s)
		return
	}

	w.took[w.next] = s
	w.next = (w.next + 1) % kept
}

// Of returns the numbers of a name.
func (m *Meter) Of(name string) (n Numbers) {
	now := m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.of[name]
	n.Minute = make([]int, len(minute{}.seconds)-1)
	if w == nil {
		return n
	}

	for _, s := range w.seconds {
		age := now.Unix() - s.unix
		if age >= 0 && age < int64(len(w.seconds)) {
			n.Refused += s.refused
		}
		if age >= 1 && age <= int64(len(n.Minute)) {
			n.Minute[len(n.Minute)-int(age)] = s.events
		}

		if age >= 1 && age <= within { // without the current second, which is not over
			n.Commands += float64(s.commands) / within
			n.Events += float64(s.events) / within
		}
	}

	n.Refusals = slices.Clone(w.refused)
	var took []time.Duration
	for _, s := range w.took {
		if now.Sub(s.at) < time.Minute {
			took = append(took, s.took)
		}
	}

	if len(took) > 0 {
		slices.Sort(took)
		n.P50 = took[len(took)/2]
		n.P99 = took[len(took)*99/100]
	}

	return n
}
