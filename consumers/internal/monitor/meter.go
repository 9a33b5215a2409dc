package monitor

import (
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// maxSamples is how many of the latest durations are kept for each name.
	maxSamples = 512
	// maxRefused is how many of the latest refusals are kept for each name.
	maxRefused = 5
	// rateSeconds is the period over which rates are averaged. It is short, so that the rates follow changes quickly.
	rateSeconds = 10
)

// meter keeps statistics about the last minute in constant memory: how many commands were decided, which commands were
// refused, and how long operations took. It collects them by name, such as the name of an aggregate type or a
// projection. The zero value is ready to use. It is safe for concurrent use.
type meter struct {
	// Now defaults to time.Now.
	Now func() time.Time

	mu     sync.Mutex
	byName map[string]*minute
}

// minute contains the statistics of one name for the last minute.
type minute struct {
	// seconds is a ring buffer, indexed by the Unix time modulo 60.
	seconds [60]second
	samples []sample // a ring buffer whose oldest element is at index next
	next    int
	refused []wire.Outcome // the latest first
}

// second contains the counts of the second that begins at the Unix time unix.
type second struct {
	unix                      int64
	commands, events, refused int
}

// sample is the duration of one operation, and the time at which it was recorded.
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
	// Refused is how many commands were refused during the last minute.
	Refused int
	// LatestRefused contains the latest refusals of any age, newest first, without their states.
	LatestRefused []wire.Outcome
	// P50 and P99 are percentiles of the durations in the last minute. Only the latest 512 durations count. Both are 0
	// if there were none.
	P50, P99 time.Duration
}

func (m *meter) now() time.Time {
	if m.Now != nil {
		return m.Now()
	}

	return time.Now()
}

// minuteLocked returns the statistics of a name, and creates them if necessary. The caller must hold mu.
func (m *meter) minuteLocked(name string) *minute {
	if m.byName == nil {
		m.byName = map[string]*minute{}
	}
	if m.byName[name] == nil {
		m.byName[name] = &minute{}
	}

	return m.byName[name]
}

// Decided counts an outcome for its aggregate type.
func (m *meter) Decided(outcome wire.Outcome) {
	unix := m.now().Unix()
	m.mu.Lock()
	defer m.mu.Unlock()
	stats := m.minuteLocked(outcome.Address().Log())
	counts := &stats.seconds[unix%int64(len(stats.seconds))]
	// The slot may still contain the counts of an earlier minute.
	if counts.unix != unix {
		*counts = second{unix: unix}
	}

	counts.commands++
	if !outcome.Replayed {
		counts.events += len(outcome.Events)
	}

	if outcome.Kind != event.Accepted {
		counts.refused++
		outcome.State = nil
		outcome.Digest = nil
		older := stats.refused[:min(len(stats.refused), maxRefused-1)]
		stats.refused = append([]wire.Outcome{outcome}, older...)
	}
}

// Took records the duration of an operation.
func (m *meter) Took(name string, took time.Duration) {
	latest := sample{at: m.now(), took: took}
	m.mu.Lock()
	defer m.mu.Unlock()
	stats := m.minuteLocked(name)
	if len(stats.samples) < maxSamples {
		stats.samples = append(stats.samples, latest)
		return
	}

	stats.samples[stats.next] = latest
	stats.next = (stats.next + 1) % maxSamples
}

// Of returns the current statistics of a name.
func (m *meter) Of(name string) (numbers Numbers) {
	now := m.now()
	m.mu.Lock()
	defer m.mu.Unlock()
	stats := m.byName[name]
	numbers.Minute = make([]int, len(minute{}.seconds)-1)
	if stats == nil {
		return numbers
	}

	for _, entry := range stats.seconds {
		age := now.Unix() - entry.unix
		if age >= 0 && age < int64(len(stats.seconds)) {
			numbers.Refused += entry.refused
		}
		if age >= 1 && age <= int64(len(numbers.Minute)) {
			numbers.Minute[len(numbers.Minute)-int(age)] = entry.events
		}

		if age >= 1 && age <= rateSeconds { // without the current second, which is not over
			numbers.Commands += float64(entry.commands) / rateSeconds
			numbers.Events += float64(entry.events) / rateSeconds
		}
	}

	numbers.LatestRefused = slices.Clone(stats.refused)
	var durations []time.Duration
	for _, entry := range stats.samples {
		if now.Sub(entry.at) < time.Minute {
			durations = append(durations, entry.took)
		}
	}

	if len(durations) > 0 {
		slices.Sort(durations)
		numbers.P50 = durations[len(durations)/2]
		numbers.P99 = durations[len(durations)*99/100]
	}

	return numbers
}
