package schedule

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

// aggregate has a stream for each schedule, whose ID is the schedule's name.
var aggregate = decider.New[*schedulev1.Schedule]("cqrsflow-schedule",
	decider.Shared(),
	decider.Handle(define, decider.Internal),
	decider.Handle(tick, decider.Internal),
	decider.Handle(stop, decider.Internal),
	decider.Apply(func(s *schedulev1.Schedule, e *schedulev1.Defined) {
		s.Cron = e.Cron
		s.Zone = e.Zone
		s.Next = e.Next
	}),
	decider.Apply(func(s *schedulev1.Schedule, e *schedulev1.Ticked) {
		s.Latest = e.Period
		s.Next = e.Next
	}),
	decider.Apply(func(s *schedulev1.Schedule, _ *schedulev1.Stopped) { s.Next = nil }))

// codeBehind rejects new times while periods of the old ones are due, which would be lost.
const codeBehind = "schedule_behind"

// isDefined reports whether a schedule runs at the times of a definition.
func isDefined(s *schedulev1.Schedule, definition *schedulev1.Define) bool {
	return s.GetNext() != nil && s.GetCron() == definition.Cron && s.GetZone() == definition.Zone
}

func define(c decider.CommandInfo, s *schedulev1.Schedule, cmd *schedulev1.Define) (decider.Events, error) {
	if isDefined(s, cmd) {
		return nil, nil
	}
	if s.Next != nil && !s.Next.AsTime().After(c.RecordedTime) {
		return nil, event.Reject(codeBehind, "the schedule %s gets its new times when it has caught up", c.Stream)
	}

	times, err := parseTimes(cmd.Cron, cmd.Zone)
	if err != nil {
		return nil, event.Reject("schedule_invalid", "the schedule %s: %v", c.Stream, err)
	}

	from := c.Time
	if s.Latest != nil && s.Latest.AsTime().After(from) {
		from = s.Latest.AsTime()
	}

	next := timestampOf(times.after(from))
	return decider.Events{&schedulev1.Defined{Cron: cmd.Cron, Zone: cmd.Zone, Next: next}}, nil
}

// maxTicks limits the periods that one command records. A deadline sends about one command a second.
const maxTicks = 1000

func tick(c decider.CommandInfo, s *schedulev1.Schedule, _ *schedulev1.Tick) (events decider.Events, err error) {
	times, err := parseTimes(s.Cron, s.Zone)
	if err != nil {
		return nil, event.Reject("schedule_invalid", "the schedule %s: %v", c.Stream, err)
	}

	for period := s.Next; period != nil && !period.AsTime().After(c.RecordedTime) && len(events) < maxTicks; {
		next := timestampOf(times.after(period.AsTime()))
		events = append(events, &schedulev1.Ticked{Period: period, Next: next})
		period = next
	}

	return events, nil
}

func stop(_ decider.CommandInfo, s *schedulev1.Schedule, _ *schedulev1.Stop) (decider.Events, error) {
	if s.Next == nil {
		return nil, nil
	}

	return decider.Events{&schedulev1.Stopped{}}, nil
}

// timestampOf returns nil for the zero time.
func timestampOf(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}

	return timestamppb.New(t)
}
