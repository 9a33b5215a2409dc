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
	// maxSamples is how many durations and refusals a name has at most; only the latest count.
	maxSamples, maxUnsuccessful = 512, 5
	// rateSeconds is the time over which rates are averaged. It is short, so that they follow what happens.
	rateSeconds = 10
)

// Meter measures by name. The zero value is ready to use. It is safe for concurrent use.
type Meter struct {
	// Now defaults to time.Now.
	Now func() time.Time

	mu sync.Mutex
	byName map[string]*minute
}

type minute struct {
	seconds [60]second
	samples    []sample // a ring that begins at next
	next    int
	unsuccessful []event.Outcome // the latest first
}

type second struct {
	unix                      int64
	commands, events, unsuccessful int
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
	// Unsuccessful is how many commands were refused during the last minute. Refusals are the latest ones of any time,
	// without their states.
	Unsuccessful       int
	LatestUnsuccessful []event.Outcome
	// P50 and P99 are percentiles of the last minute, or of its latest 512 durations; 0 if there were none.
	P50, P99 time.Duration
}

func (m *Meter) now() time.Time {
	if m.Now != nil {
		return m.Now()
	}

	return time.Now()
}

// minuteLocked returns that of a name. The caller holds the lock.
func (m *Meter) minuteLocked(name string) *minute {
	if m.byName == nil {
		m.byName = map[string]*minute{}
	}
	if m.byName[name] == nil {
		m.byName[name] = &minute{}
	}

	return m.byName[name]
}

// Decided counts an outcome for its aggregate type.
func (m *Meter) Decided(o event.Outcome) {
	unix := m.now().Unix()
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.minuteLocked(o.Address().Log())
	s := &w.seconds[unix%int64(len(w.seconds))]
	if s.unix != unix {
		*s = second{unix: unix}
	}

	s.commands++
	if !o.Replayed {
		s.events += len(o.Events)
	}

	if o.Kind != event.Accepted {
		s.unsuccessful++
		o.State, o.Digest = nil, nil
		w.unsuccessful = append([]event.Outcome{o}, w.unsuccessful[:min(len(w.unsuccessful), maxUnsuccessful-1)]...)
	}
}

// Took adds how long something took.
func (m *Meter) Took(name string, took time.Duration) {
	s := sample{m.now(), took}
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.minuteLocked(name)
	if len(w.samples) < maxSamples {
		w.samples = append(w.samples, s)
		return
	}

	w.samples[w.next] = s
	w.next = (w.next + 1) % maxSamples
}

// Of returns the numbers of a name.
func (m *Meter) Of(name string) (n Numbers) {
	now := m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	w := m.byName[name]
	n.Minute = make([]int, len(minute{}.seconds)-1)
	if w == nil {
		return n
	}

	for _, s := range w.seconds {
		age := now.Unix() - s.unix
		if age >= 0 && age < int64(len(w.seconds)) {
			n.Unsuccessful += s.unsuccessful
		}
		if age >= 1 && age <= int64(len(n.Minute)) {
			n.Minute[len(n.Minute)-int(age)] = s.events
		}

		if age >= 1 && age <= rateSeconds { // without the current second, which is not over
			n.Commands += float64(s.commands) / rateSeconds
			n.Events += float64(s.events) / rateSeconds
		}
	}

	n.LatestUnsuccessful = slices.Clone(w.unsuccessful)
	var took []time.Duration
	for _, s := range w.samples {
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
