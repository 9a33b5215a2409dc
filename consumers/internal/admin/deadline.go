package admin

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/consumers/internal/deadline"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Deadline is the Consumer for a deadline. A deadline stores nothing: the rows of its list say which streams are due.
// Every process with the role "api" runs it.
type Deadline struct {
	Scheduler *deadline.Scheduler
}

// Name implements Consumer.
func (d Deadline) Name() string { return d.Scheduler.Deadline.Name() }

// Kind implements Consumer.
func (Deadline) Kind() consumerinfo.Kind { return consumerinfo.Deadline }

// RetainedGroups implements Consumer.
func (Deadline) RetainedGroups() []consumerstate.Group { return nil }

// Status implements Consumer.
func (d Deadline) Status(_ context.Context, m *Measurement) (operator.ConsumerStatus, error) {
	// A deadline follows its log through the list, so it has no partitions and no lag of its own.
	log := d.Scheduler.Deadline.List.Type.Log()
	input := operator.ConsumerOf{Aggregate: log, Partitions: []operator.FlowPartition{}}
	status := operator.ConsumerStatus{Reads: []operator.ConsumerOf{input}}
	if !m.IsPaused(d.Name()) {
		status.Running = true
		status.Waiting = d.Report().Waiting
	}

	return status, nil
}

// Report returns the state of the consumer in this process.
func (d Deadline) Report() Report {
	status := d.Scheduler.Status()
	return Report{Problem: status.Problem, Waiting: status.Waiting}
}

// Seek implements Consumer.
func (d Deadline) Seek(context.Context, seek.Request) (operator.SeekPlan, error) {
	return operator.SeekPlan{}, fmt.Errorf(
		"%w: %s is a deadline, which has no position; only an event can move the due time "+
			"of a stream", event.ErrInvalid, d.Name())
}

// Forget implements Consumer.
func (Deadline) Forget(context.Context) error { return nil }
