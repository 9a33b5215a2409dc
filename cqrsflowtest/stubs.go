package cqrsflowtest

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

// stub stands in for the handler of a subscriber.
type stub struct {
	subscriber, eventType string
	wants                 func(*event.Envelope) bool
	call                  func(*event.Recorded)
}

// deliver implements inmemory.Config.Deliver.
func (m *Memory) deliver(e *event.Recorded) {
	outer := m.caller
	defer func() { m.caller = outer }()
	for _, s := range m.stubs {
		if s.eventType == e.Type && s.wants(&e.Envelope) {
			m.caller = caller{stub: s.subscriber, accepted: map[claim]bool{}}
			s.call(e)
		}
	}
}

// Delivered returns the events that the subscriber with a name would have got so far, in order. The caller must not
// modify them.
func (m *Memory) Delivered(name string) []*event.Recorded {
	m.t.Helper()
	wants := m.selectorOf(name)
	return slices.DeleteFunc(m.AllEvents(), func(e *event.Recorded) bool { return !wants(&e.Envelope) })
}

// Stub calls f in place of the named subscriber's handler for events of the type E, from now on. It replaces an earlier
// stub for that handler. f can send the commands that the handler would send, such as the result of a payment. It is
// called at the time of the event, after the reactors have finished.
//
// Like the handler, a call of f can send only one command to each stream, unless it uses [WithIdempotencyKey].
func (m *Memory) Stub[E proto.Message](name string, f func(e *event.Recorded, body E)) {
	m.t.Helper()
	added := stub{subscriber: name, eventType: codec.NameOf[E](), wants: m.selectorOf(name)}
	added.call = func(e *event.Recorded) { f(e, e.Body.(E)) }
	isHandler := func(h subscriber.Handler) bool { return h.Event == added.eventType }
	if !slices.ContainsFunc(m.subscriberNamed(name).On, isHandler) {
		m.t.Fatalf("cqrsflowtest: the subscriber %s has no handler for %s", name, added.eventType)
	}

	isReplaced := func(s stub) bool { return s.subscriber == name && s.eventType == added.eventType }
	m.stubs = append(slices.DeleteFunc(slices.Clone(m.stubs), isReplaced), added)
}

// Periods returns the periods for which the job of the schedule with a name would have run so far, in the zone of that
// schedule.
func (m *Memory) Periods(name string) (periods []time.Time) {
	m.t.Helper()
	zone := m.scheduleNamed(name).Zone
	for _, e := range m.Delivered(name) {
		periods = append(periods, e.Body.(*schedulev1.Ticked).Period.AsTime().In(zone))
	}

	return periods
}

// StubJob is like [Memory.Stub] for the job of the schedule with a name. f can read [Memory.States].
func (m *Memory) StubJob(name string, f func(period time.Time)) {
	m.t.Helper()
	zone := m.scheduleNamed(name).Zone
	m.Stub(name, func(_ *event.Recorded, ticked *schedulev1.Ticked) { f(ticked.Period.AsTime().In(zone)) })
}

func (m *Memory) selectorOf(name string) func(*event.Envelope) bool {
	m.t.Helper()
	projection := m.subscriberNamed(name).Projection
	return consumerserver.Selector(projection.Wants, projection.Filter)
}

func (m *Memory) subscriberNamed(name string) consumerserver.Subscriber {
	m.t.Helper()
	subscribers := m.program.Subscribers
	return find(m.t, "subscriber", name, subscribers, func(s consumerserver.Subscriber) string { return s.Name })
}

func (m *Memory) scheduleNamed(name string) program.Schedule {
	m.t.Helper()
	schedules := program.Items[program.Schedule](m.program)
	return find(m.t, "schedule", name, schedules, func(s program.Schedule) string { return s.Name })
}

// find returns the part with a name, or fails the test.
func find[P any](t testing.TB, kind, name string, parts []P, nameOf func(P) string) P {
	t.Helper()
	var names []string
	for _, part := range parts {
		names = append(names, nameOf(part))
	}

	index := slices.Index(names, name)
	if index < 0 {
		t.Fatalf("cqrsflowtest: the parts have no %s %q; they have %q", kind, name, names)
	}

	return parts[index]
}
