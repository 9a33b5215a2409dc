// Package commandstats keeps statistics about the last minute: how many commands were decided, which commands were not
// accepted, and how long operations took. It uses constant memory and needs no other process.
package commandstats

import (
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// maxSamples is how many of the latest durations are kept for each name.
	maxSamples = 512
	// maxUnsuccessful is how many of the latest unsuccessful outcomes are kept for each name.
	maxUnsuccessful = 5
	// rateSeconds is the period over which rates are averaged. It is short, so that the rates follow changes quickly.
	rateSeconds = 10
)

// Meter collects statistics by name. The zero value is ready to use. It is safe for concurrent use.
type Meter struct {
	// Now defaults to time.Now.
	Now func() time.Time

	mu     sync.Mutex
	byName map[string]*minute
}

type minute struct {
	seconds      [60]second
	samples      []sample // a ring that begins at next
	next         int
	unsuccessful []event.Outcome // the latest first
}

type second struct {
	unix                           int64
	commands, events, unsuccessful int
}

type sample struct {
	at   time.Time
	took time.Duration
}

// Numbers contains the statistics of one name.
type Numbers struct {
	// Commands and Events are per second.
	Commands, Events float64
	// Minute contains the number of events in each of the last 59 seconds, the oldest first, without the current one.
	Minute []int
	// Unsuccessful is how many commands were not accepted during the last minute.
	Unsuccessful int
	// LatestUnsuccessful contains the latest unsuccessful outcomes of any age, newest first, without their states.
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

// minuteLocked returns the statistics of a name, and creates them if necessary. The caller must hold mu.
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
	stats := m.minuteLocked(o.Address().Log())
	s := &stats.seconds[unix%int64(len(stats.seconds))]
	if s.unix != unix {
		*s = second{unix: unix}
	}

	s.commands++
	if !o.Replayed {
		s.events += len(o.Events)
	}

	if o.Kind != event.Accepted {
		s.unsuccessful++
		o.State = nil
		o.Digest = nil
		older := stats.unsuccessful[:min(len(stats.unsuccessful), maxUnsuccessful-1)]
		stats.unsuccessful = append([]event.Outcome{o}, older...)
	}
}

// Took records the duration of an operation.
func (m *Meter) Took(name string, took time.Duration) {
	s := sample{m.now(), took}
	m.mu.Lock()
	defer m.mu.Unlock()
	stats := m.minuteLocked(name)
	if len(stats.samples) < maxSamples {
		stats.samples = append(stats.samples, s)
		return
	}

	stats.samples[stats.next] = s
	stats.next = (stats.next + 1) % maxSamples
}

// Of returns the numbers of a name.
func (m *Meter) Of(name string) (n Numbers) {
	now := m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	stats := m.byName[name]
	n.Minute = make([]int, len(minute{}.seconds)-1)
	if stats == nil {
		return n
	}

	for _, s := range stats.seconds {
		age := now.Unix() - s.unix
		if age >= 0 && age < int64(len(stats.seconds)) {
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

	n.LatestUnsuccessful = slices.Clone(stats.unsuccessful)
	var took []time.Duration
	for _, s := range stats.samples {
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
