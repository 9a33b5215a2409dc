// Package schedule runs recurring jobs at the times of a cron expression, such as a nightly report.
//
// The processes with the "api" role share each schedule through a lease in PostgreSQL. Every occurrence runs at least
// once, and exactly once if nothing fails. The occurrences of a schedule run in order and never overlap. Those that
// were missed while no process was running are caught up. A new schedule starts when it is first deployed.
//
// The package also adds the subcommand `schedule`, a page in the console, and the time zone database. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/schedules.md. For a command at a time that a stream's
// state contains, use [cqrsflow.Deadline].
package schedule

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/calendar"
	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/scheduler"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Spec specifies a schedule. All fields except Timeout are required.
type Spec struct {
	// Name identifies the schedule's progress, so it must not change (see cqrsflow.Removed). It is a lower-case letter,
	// followed by at most 40 lower-case letters, digits and underscores.
	Name string
	// Cron has the five fields of crontab(5): minute, hour, day of month (L is the last day), month and day of week (0
	// and 7 are Sunday). For example, "30 2 * * *" means every day at 02:30. If both day fields are restricted, a day
	// must match only one of them. Cron can also be @hourly, @daily, @weekly, @monthly or @yearly.
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/schedules.md defines the dialect.
	Cron string
	// Location is the IANA name of the time zone of Cron, such as "Europe/Berlin" or "UTC".
	//
	// If a change of daylight saving time skips a time, its occurrence is later by the length of the change. If a time
	// is repeated, only the first one is an occurrence, unless Cron matches every hour.
	Location string
	// Timeout limits each call of Run, without the preceding wait for the read models. The default is one hour.
	Timeout time.Duration
	// Run does the work of one occurrence, as the service "app". at is the time of the occurrence in Location, even if
	// the run is late. Derive the period to work on, and idempotency keys, from at (see producer.WithIdempotencyKey).
	// When Run is called, the read models in PostgreSQL contain all earlier events, except for dead letters.
	//
	// If Run panics, or returns an error other than consumers.ErrSkip, it is called again for the same occurrence,
	// after a pause that grows from 5 s to 10 minutes. Later occurrences wait until it succeeds, or until an operator
	// skips the occurrence.
	//
	// Run must return soon after ctx ends. That happens after Timeout, when the process stops, when an operator skips
	// the occurrence, and 10 s before another process may take over because this one has lost its database. A run
	// whose context has ended does not count as a success, even if Run returns nil.
	Run func(ctx context.Context, app *cqrsflow.App, at time.Time) error
}

const defaultTimeout = time.Hour

//go:embed routes.yaml
var routes string

// Part adds a schedule to an application. An application can have several. If the Spec is invalid, [cqrsflow.New]
// returns an error that wraps [event.ErrConfig].
func Part(spec Spec) cqrsflow.Part {
	return app.ItemPart(app.Feature{
		Name: "schedule",
		Validate: func(program *app.Program) error {
			_, err := jobsOf(program)
			return err
		},
		Describe: func(program *app.Program) (all []contract.Description) {
			for _, spec := range app.Items[Spec](program) {
				all = append(all, contract.Description{Name: spec.Name, Kind: contract.Schedule, IsNameRecorded: true})
			}

			return all
		},
		Routes: routes,
		Commands: func(*app.Program) []app.Command {
			return []app.Command{{
				Name:    "schedule",
				Group:   "Operations",
				Help:    "Show the schedules, run one now, or skip an occurrence.",
				Grammar: new(newScheduleCmd()),
			}}
		},
		Backup:    &app.Backup{Description: "the progress of schedules", Save: saveProgress, Restore: restoreProgress},
		Recovered: recovered,
		Start: func(p *app.Process) error {
			if p.Has(config.RoleAPI) {
				p.At(app.Serve, func(ctx context.Context) error { return start(ctx, p) })
			}

			return nil
		},
	}, spec)
}

// jobsOf checks the schedules of a program. Errors wrap event.ErrConfig.
func jobsOf(program *app.Program) ([]scheduler.Job, error) {
	var jobs []scheduler.Job
	for _, spec := range app.Items[Spec](program) {
		job, err := spec.job()
		if err != nil {
			return nil, fmt.Errorf("%w: the schedule %q: %w", event.ErrConfig, spec.Name, err)
		}

		if err := program.CheckConsumerName(job.Name); err != nil {
			return nil, fmt.Errorf("%w: the schedule %q: %w", event.ErrConfig, spec.Name, err)
		}

		jobs = append(jobs, job)
	}

	return jobs, nil
}

// job checks the Spec, and applies its defaults.
func (s Spec) job() (scheduler.Job, error) {
	switch {
	case s.Run == nil:
		return scheduler.Job{}, errors.New("the function Run is missing")
	case s.Timeout != 0 && s.Timeout < time.Millisecond:
		return scheduler.Job{}, fmt.Errorf("the Timeout is %v; it must be at least 1ms, such as 10 * time.Minute, or "+
			"0 for the default", s.Timeout)
	}

	occurrences, err := calendar.Parse(s.Cron, s.Location)
	if err != nil {
		return scheduler.Job{}, err
	}

	return scheduler.Job{
		Name:     s.Name,
		Cron:     s.Cron,
		Calendar: occurrences,
		Timeout:  cmp.Or(s.Timeout, defaultTimeout),
		Run: func(ctx context.Context, at time.Time) error {
			err := s.Run(personal.WithSourceTime(ctx, at), cqrsflow.FromContext(ctx), at)
			if usercode.ResultOf(err) == usercode.Skipped {
				return nil
			}

			return err
		},
	}, nil
}

// start creates the rows of the schedules, and runs the schedules once the process is ready.
func start(ctx context.Context, p *app.Process) error {
	jobs, err := jobsOf(p.Program)
	if err != nil {
		return err
	}

	for i := range jobs {
		jobs[i].AwaitInput = inputWaiter(p, jobs[i].Name, min(jobs[i].Timeout, maxReadModelWait))
	}

	database := p.Store.Pool()
	migrate := func(ctx context.Context) error {
		return scheduler.Migrate(ctx, p.Settings.Postgres.Database(), database.Names)
	}
	if err := migrate(ctx); err != nil {
		return err
	}

	schedules, err := scheduler.New(ctx, scheduler.Config{
		Journal: journalOf(p.Program, p.Settings, p.Client),
		Jobs:    jobs,
		Pool:    database.Pool,
		Names:   database.Names,
		Owner:   processName(),
		Clock:   p.Clock,
		Logger:  p.Log,
	})
	if err != nil {
		return err
	}

	template := consumer{schedules: schedules, journal: journalOf(p.Program, p.Settings, p.Client)}
	p.AddRemovedConsumers(func(ctx context.Context) ([]consumeradmin.Consumer, error) {
		return findRemoved(ctx, template)
	})
	for _, job := range jobs {
		own := template
		own.name = job.Name
		run := func(ctx context.Context) error {
			if p.AwaitReadiness(ctx) == nil {
				schedules.Run(p.WithApp(ctx), job)
			}

			return nil
		}

		p.AddConsumer(own)
		p.RunConsumer(app.Running{Consumer: own, Stage: lifecycle.Intake, Run: run, Report: own.report})
	}

	p.RecreateWhenLost(scheduler.Table(database.Names), migrate)
	p.API.Operations = append(p.API.Operations, operations(schedules, p.Consumers())...)
	p.AwaitSchedule = schedules.Await
	return p.Register(schedules.Collectors()...)
}

// journalOf returns the copy in Kafka of the progress of a system's schedules.
func journalOf(program *app.Program, settings *config.Settings, client *kgo.Client) scheduler.KafkaJournal {
	journal := scheduler.KafkaJournal{Admin: kadm.NewClient(client), Prefix: settings.General.Prefix}
	for _, log := range program.Names() {
		journal.Topics = append(journal.Topics, topology.TopicsOf(journal.Prefix, log).DeadLetters)
	}

	return journal
}

// maxReadModelWait is the longest time that a run waits for the read models. Then it fails, so that operators see the
// reason.
const maxReadModelWait = time.Minute

// inputWaiter returns a function that waits until the read models are up to date. After a restore or an outage, the
// schedules catch up at the same time as the projections. A run on an incomplete list would silently omit streams. The
// function also confirms that no loss has paused the schedule.
func inputWaiter(p *app.Process, name string, limit time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := p.AwaitReadModels(ctx); err != nil {
			return err
		}

		return p.DatabaseAndPauseCheck(name)(ctx)
	}
}

// processName returns the name by which operators find this process. In Kubernetes, the host is the pod.
func processName() string {
	host, _ := os.Hostname() // the name is only informative
	return fmt.Sprintf("%s (pid %d)", host, os.Getpid())
}
