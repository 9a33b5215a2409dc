package schedule

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

func TestAnInvalidSpecIsRefused(t *testing.T) {
	valid := Spec{Name: "fees", Cron: "@daily", Zone: "UTC"}
	valid.Run = func(context.Context, *cqrsflow.App, time.Time) error { return nil }
	for want, change := range map[string]func(*Spec){
		`its Zone is ""`:       func(s *Spec) { s.Zone = "" },
		`its Zone is "Local"`:  func(s *Spec) { s.Zone = "Local" },
		`its Zone is "Berlin"`: func(s *Spec) { s.Zone = "Berlin" },
		`its Cron is ""`:       func(s *Spec) { s.Cron = "" },
		"exactly 5 fields":     func(s *Spec) { s.Cron = "0 0 2 * * *" },
		"above maximum (23)":   func(s *Spec) { s.Cron = "0 24 * * *" },
		`"@every 1h"; it must`: func(s *Spec) { s.Cron = "@every 1h" },
		`"TZ=UTC @daily"; it`:  func(s *Spec) { s.Cron = "TZ=UTC @daily" },
		"matches no date":      func(s *Spec) { s.Cron = "0 0 30 2 *" },
		"no function Run":      func(s *Spec) { s.Run = nil },
		"Monthly fees":         func(s *Spec) { s.Name = "Monthly fees" },
		"needs another name":   func(s *Spec) { s.Name = "saga" },
	} {
		invalid := valid
		change(&invalid)
		_, err := program.New(append(lending.Parts(), Part(invalid))...)
		assert.ErrorIs(t, err, event.ErrConfig, want)
		assert.ErrorContains(t, err, want)
	}

	_, err := program.New(append(lending.Parts(), Part(valid))...)
	require.NoError(t, err)
	_, err = program.New(append(lending.Parts(), Part(valid), cqrsflow.Removed("fees"))...)
	assert.ErrorContains(t, err, "also named in cqrsflow.Removed")
}

// march returns a time in March 2027.
func march(day, hour int) *timestamppb.Timestamp {
	return timestamppb.New(time.Date(2027, time.March, day, hour, 0, 0, 0, time.UTC))
}

func at(now *timestamppb.Timestamp, body proto.Message) decidertest.Command {
	return decidertest.Command{Stream: "fees", Time: now.AsTime(), RecordedTime: now.AsTime(), Body: body}
}

func TestNoPeriodIsLostOrRepeated(t *testing.T) {
	atTwo := &schedulev1.Define{Cron: "0 2 * * *", Zone: "UTC"}
	atOne := &schedulev1.Define{Cron: "0 1,2 * * *", Zone: "UTC"}
	defined := decidertest.Given(t, aggregate).WhenCommand(at(march(1, 12), atTwo)).
		Then(&schedulev1.Defined{Cron: atTwo.Cron, Zone: "UTC", Next: march(2, 2)})

	defined.WhenCommand(at(march(3, 12), atTwo)).Then()
	defined.WhenCommand(at(march(3, 12), atOne)).ThenRejected(codeBehind)
	ticked := defined.WhenCommand(at(march(3, 12), &schedulev1.Tick{})).Then(
		&schedulev1.Ticked{Period: march(2, 2), Next: march(3, 2)},
		&schedulev1.Ticked{Period: march(3, 2), Next: march(4, 2)})

	// The process has started before the latest period.
	late := at(march(3, 12), atOne)
	late.Time = march(3, 0).AsTime()
	ticked.WhenCommand(late).Then(&schedulev1.Defined{Cron: atOne.Cron, Zone: "UTC", Next: march(4, 1)})

	ticked.WhenCommand(at(march(3, 12), &schedulev1.Stop{})).Then(&schedulev1.Stopped{}).
		WhenCommand(at(march(20, 12), atTwo)).
		Then(&schedulev1.Defined{Cron: atTwo.Cron, Zone: "UTC", Next: march(21, 2)})
	decidertest.Given(t, aggregate).When(&schedulev1.Stop{}).Then()
}

func TestALongOutageTakesSeveralCommands(t *testing.T) {
	state := &schedulev1.Schedule{Cron: "* * * * *", Zone: "UTC", Next: march(1, 0)}
	events, err := aggregate.Decide(decider.CommandInfo{RecordedTime: march(31, 0).AsTime()}, state, &schedulev1.Tick{})
	require.NoError(t, err)
	assert.Len(t, events, maxTicks)
}
