package cqrsflowtest

import (
	"slices"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

// stub stands in for a subscriber.
type stub struct {
	wants func(*event.Envelope) bool
	call  func(*event.Recorded)
}

// deliver implements inmemory.Config.Deliver.
func (m *Memory) deliver(e *event.Recorded) {
	m.isInStub = true
	defer func() { m.isInStub = false }()
	for _, s := range m.stubs {
		if s.wants(&e.Envelope) {
			s.call(e)
		}
	}
}

// Delivered returns the events that the subscriber with a name would have got so far, in order. The caller must not
// modify them.
func (m *Memory) Delivered(subscriber string) []*event.Recorded {
	m.t.Helper()
	wants := m.selectorOf(subscriber)
	return slices.DeleteFunc(m.AllEvents(), func(e *event.Recorded) bool { return !wants(&e.Envelope) })
}

// Stub calls f in place of the subscriber with a name, for each later event that this subscriber would get. f can
// send the commands that the subscriber would send, such as the result of a payment. It is called at the time of the
// event, after the reactors have finished.
func (m *Memory) Stub(subscriber string, f func(e *event.Recorded)) {
	m.t.Helper()
	m.stubs = append(m.stubs, stub{wants: m.selectorOf(subscriber), call: f})
}

// Periods returns the periods for which the job of the schedule with a name would have run so far, in the zone of that
// schedule.
func (m *Memory) Periods(schedule string) (periods []time.Time) {
	m.t.Helper()
	periodOf := m.periodsOf(schedule)
	for _, e := range m.Delivered(schedule) {
		periods = append(periods, periodOf(e))
	}

	return periods
}

// StubJob calls f in place of the job of the schedule with a name, at each later period. f can read [Memory.States],
// and send commands.
func (m *Memory) StubJob(schedule string, f func(period time.Time)) {
	m.t.Helper()
	periodOf := m.periodsOf(schedule)
	m.Stub(schedule, func(e *event.Recorded) { f(periodOf(e)) })
}

func (m *Memory) selectorOf(name string) func(*event.Envelope) bool {
	m.t.Helper()
	var names []string
	for _, s := range m.program.Subscribers {
		if s.Name == name {
			return consumerserver.Selector(s.Projection.Wants, s.Projection.Filter)
		}

		names = append(names, s.Name)
	}

	m.t.Fatalf("cqrsflowtest: the parts have no subscriber %q; they have %q", name, names)
	return nil
}

// periodsOf returns a function that returns the period of an event that the job of a schedule gets.
func (m *Memory) periodsOf(name string) func(*event.Recorded) time.Time {
	m.t.Helper()
	var names []string
	for _, s := range program.Items[program.Schedule](m.program) {
		if s.Name == name {
			return func(e *event.Recorded) time.Time { return e.Body.(*schedulev1.Ticked).Period.AsTime().In(s.Zone) }
		}

		names = append(names, s.Name)
	}

	m.t.Fatalf("cqrsflowtest: the parts have no schedule %q; they have %q", name, names)
	return nil
}
