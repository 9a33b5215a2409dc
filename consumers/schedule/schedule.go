// Package schedule runs recurring jobs at the times of a cron expression:
//
//	schedule.Part(schedule.Spec{Name: "dispatch", Cron: "0 2 * * *", Zone: "Europe/Berlin", Run: dispatchPaid})
//
// Each time of the expression is called a period. The job runs at least once for each period, in their order, in one
// process at a time. Its commands take effect once. Periods that fall into an outage run afterwards.
//
// A schedule is a stream of the built-in aggregate "cqrsflow-schedule", whose deadline records an event for each
// period. The job is a subscriber of these events, so operators pause it, and retry its failures, like those of any
// other. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/schedules.md.
package schedule

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

// Spec specifies a schedule. Name, Cron, Zone and Run are required.
type Spec struct {
	// Name identifies the schedule and its job: lower case letters, digits and underscores. The periods and the
	// progress are stored under this name, so it must not change. To end a schedule, name it in cqrsflow.Removed.
	Name string
	// Cron has the five fields minute, hour, day of the month, month and day of the week, such as "30 2 * * MON-FRI". A
	// day can also be L for the last day of the month, or FRI#3 for the third Friday. If both days are restricted, a
	// date needs to match only one of them. The abbreviations @hourly, @daily, @weekly, @monthly and @yearly work, too.
	//
	// A new or changed expression applies from the start of the first process that has it.
	Cron string
	// Zone is the IANA name of the time zone of Cron, such as "Europe/Berlin" or "UTC".
	//
	// When the clocks change, a time that occurs twice runs the first time, and one that does not occur runs at the
	// change. An expression for every hour of the day keeps its interval instead.
	Zone string
	// Run is the job. period is the time at which it was to run, in the Zone, and may be long ago. The job acts as the
	// service "app", without a tenant: select one with principal.WithTenant.
	//
	// If Run fails, or its process ends, it is called again for the same period. A command that is sent with ctx has
	// the period as its effective time, and takes effect once for each period and stream. If an earlier call has had a
	// command accepted by that stream, the new one counts as its repetition, even if it differs. So each further
	// command to the same stream needs a producer.WithIdempotencyKey, which only distinguishes the commands of one
	// period.
	//
	// Run may skip a stream that rejects its command. It must not compensate for that, because a later call can get the
	// command accepted. Package consumers describes the errors that have a special meaning.
	Run func(ctx context.Context, app *cqrsflow.App, period time.Time) error

	// OnlyLatest skips a period if the next one is already due when its turn comes. Set it if one run does the work of
	// all missed ones, such as a cleanup.
	OnlyLatest bool
	// Timeout limits one call of Run. The default is an hour.
	Timeout time.Duration
	// RetryFor is how long a failing period is retried, with pauses of up to five minutes. The default is a day. The
	// period then becomes a dead job, and the later periods wait until an operator has retried or dropped it.
	RetryFor time.Duration
}

// Part adds a schedule to an application. The periods are recorded by the process role "api", and the job runs in the
// role "project". If the Spec is invalid, the application fails to start with an error that wraps [event.ErrConfig].
func Part(spec Spec) cqrsflow.Part {
	times, err := parseTimes(spec.Cron, spec.Zone)
	if err == nil && spec.Run == nil {
		err = errors.New("it has no function Run")
	}
	if err != nil {
		err = fmt.Errorf("%w: the schedule %s: %w", event.ErrConfig, spec.Name, err)
		return program.PartOf(program.Entry{Err: err})
	}

	item := program.Schedule{
		Name:   spec.Name,
		Zone:   times.zone,
		Type:   aggregates.MustTypeOf(aggregate),
		Define: &schedulev1.Define{Cron: spec.Cron, Zone: spec.Zone},
	}
	subscribed := subscriber.Spec{
		Name:     spec.Name,
		BeginAt:  consumers.Start,
		Timeout:  cmp.Or(spec.Timeout, time.Hour),
		RetryFor: cmp.Or(spec.RetryFor, 24*time.Hour),
		On:       []subscriber.Handler{subscriber.On(job{Spec: spec, zone: times.zone}.run)},
	}
	entry := program.Entry{Subscriber: &subscribed, OnlyStream: event.StreamID(spec.Name)}
	return program.WithEntry(program.ItemPart(feature(), item, spec.checkNotRemoved), entry)
}

// checkNotRemoved keeps a process from both starting and stopping the schedule.
func (s Spec) checkNotRemoved(prog *program.Program) error {
	if slices.Contains(prog.Removed, s.Name) {
		return fmt.Errorf("%w: the schedule %s is also named in cqrsflow.Removed: delete one of the two",
			event.ErrConfig, s.Name)
	}

	return nil
}

// feature returns what all schedules of an application share.
func feature() program.Feature {
	return program.Feature{
		Name: "schedules",
		Entries: []program.Entry{{
			Type:      aggregates.MustTypeOf(aggregate),
			Options:   listing.Options{List: []string{"next"}},
			Deadlines: []program.Deadline{{Field: "next", Command: &schedulev1.Tick{}, Time: program.DueTime}},
		}},
		Open: open,
	}
}

// job is the subscriber of a schedule.
type job struct {
	Spec
	zone *time.Location
}

func (j job) run(ctx context.Context, e *event.Recorded, ticked *schedulev1.Ticked) error {
	if string(e.Stream) != j.Name { // A redo or a restore can select the events of other schedules.
		return consumers.ErrSkip
	}

	application := cqrsflow.FromContext(ctx)
	if j.OnlyLatest && ticked.Next != nil {
		services, _, err := app.Of(application).Enter(ctx)
		if err != nil {
			return err
		}
		if !ticked.Next.AsTime().After(services.Clock.Now()) {
			return consumers.ErrSkip
		}
	}

	period := ticked.Period.AsTime()
	causation.FromContext(ctx).Period = period
	return j.Run(ctx, application, period.In(j.zone))
}
