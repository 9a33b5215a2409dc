package schedule

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/scheduler"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// consumer is a schedule as a consumeradmin.Consumer. A failing occurrence is repeated, so there are no dead letters.
type consumer struct {
	name      string
	schedules *scheduler.Scheduler
	journal   scheduler.KafkaJournal
}

func (c consumer) Name() string { return c.name }

func (consumer) Kind() contract.Kind { return contract.Schedule }

func (c consumer) Groups() []consumerstate.Group {
	return []consumerstate.Group{{ID: c.journal.Group(c.name)}}
}

// Status counts an occurrence that is due as waiting.
func (c consumer) Status(ctx context.Context, m *consumeradmin.Measurement) (operator.ConsumerStatus, error) {
	all, err := c.schedules.List(ctx)
	if err != nil {
		return operator.ConsumerStatus{}, err
	}

	var own scheduler.ScheduleStatus
	if i := slices.IndexFunc(all, func(s scheduler.ScheduleStatus) bool { return s.Name == c.name }); i >= 0 {
		own = all[i]
	}

	// This process runs every schedule of the program that is not paused.
	isRunning := own.Owner != "" || (own.State != "removed" && !m.IsPaused(c.name))
	status := operator.ConsumerStatus{Running: isRunning, Problem: own.Error}
	if own.State == "due" || own.State == "failing" {
		status.Waiting = 1
	}

	return status, nil
}

func (c consumer) report() consumeradmin.Report {
	report := consumeradmin.Report{Problem: c.schedules.Problem(c.name)}
	if report.Problem != "" {
		report.Waiting = 1
	}

	return report
}

func (c consumer) Seek(context.Context, seek.Request) (operator.SeekPlan, error) {
	return operator.SeekPlan{}, fmt.Errorf("%w: %s is a schedule, which has occurrences instead of a position; use "+
		"`cqrsflow schedule run`, `skip` or `reset`", event.ErrInvalid, c.name)
}

func (c consumer) Forget(ctx context.Context) error {
	_, err := c.schedules.Reset(ctx, c.name)
	return err
}

// findRemoved returns the schedules that have rows, but are not in the program. template has no name.
func findRemoved(ctx context.Context, template consumer) (removed []consumeradmin.Consumer, err error) {
	all, err := template.schedules.List(ctx)
	for _, status := range all {
		if status.State == "removed" {
			template.name = status.Name
			removed = append(removed, template)
		}
	}

	return removed, err
}
