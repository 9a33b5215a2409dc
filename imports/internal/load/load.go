package load

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Sender is a producer/server.Sender.
type Sender interface {
	Enqueue(
		ctx context.Context, cmd wire.Command, aggregate, contentType string, body []byte,
		done func(wire.Outcome, error),
	) error
	Do(ctx context.Context, cmd wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
}

// Config contains the arguments of Run. The fields from Options on are optional.
type Config struct {
	// System needs a Pool.
	consumerinfo.System
	Plan   *plan.Plan
	Reach  plan.Reach
	Sender Sender
	// IsSigned is true if the Sender signs its commands.
	IsSigned   bool
	ReadModels []ReadModel
	Observer   Observer

	Options
	// Deadlines are those that the rows can set. They are paused. DeadlineSender signs as the reactors do.
	Deadlines      []Deadline
	DeadlineSender Sender
}

// Options contains the user's decisions.
type Options struct {
	// FireDeadlines fires the Deadlines that use their due time between the rows. Plan.CheckTimes must have passed.
	FireDeadlines bool
	Overdue       OverdueChoice
	// SameTimeIndependent declares that the rows of a file with the same time are independent, and so are the streams
	// for which a deadline is due at the same time.
	SameTimeIndependent bool
	// NewFlags and ZerosDiffer turn off the checks of identity.go and zeros.go.
	NewFlags, ZerosDiffer bool
	// NoWait leaves out step 4.
	NoWait bool
}

// OverdueChoice says what happens to the deadlines that are overdue after the last row. Without one, they stay paused,
// and the import is not complete.
type OverdueChoice string

// The choices for overdue deadlines.
const (
	FireOverdue OverdueChoice = "fire"
	KeepOverdue OverdueChoice = "keep"
)

// Observer learns how an import proceeds. Its methods are called from several goroutines.
type Observer interface {
	// Decided receives each entry when its commands have outcomes, in the order of the plan. reason is empty unless a
	// command was refused or not applied. An error stops the import.
	Decided(entry *plan.Entry, reason string) error
	// Waiting is called now and then during a long wait for a consumer.
	Waiting(consumer string)
}

// run is the state of one call of Run.
type run struct {
	Config
	// began is the time of the call.
	began  time.Time
	states *consumerstate.Topic
	pauses pauses
	report Report
}

// NotStartedError is the error of an import that has sent nothing.
type NotStartedError struct{ Err error }

func (e *NotStartedError) Error() string { return e.Err.Error() }
func (e *NotStartedError) Unwrap() error { return e.Err }

// Run imports a plan. ctx needs an author. The report is valid even if there is an error. Refused commands are no
// error.
func Run(ctx context.Context, cfg Config) (Report, error) {
	r := &run{
		Config: cfg,
		began:  time.Now().UTC().Truncate(time.Millisecond),
		states: consumerstate.New(cfg.Client, cfg.Kafka, cfg.Prefix),
		report: newReport(cfg.Plan),
	}

	err := r.whileProcessorRuns(ctx, r.steps)
	r.reportPauses(ctx)
	return r.report, err
}

func (r *run) steps(ctx context.Context) error {
	between := r.newClock()
	if err := between.reactions.settle(ctx); err != nil {
		return err
	}

	earlier, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return err
	}
	defer earlier.Discard()

	if err := r.prepare(ctx, earlier); err != nil {
		return &NotStartedError{err}
	}
	if err := r.sendAll(ctx, between, earlier); err != nil || (r.NoWait && len(r.Deadlines) == 0) {
		return err
	}

	reactions := newChain(r, r.Reach.Reactors)
	if err := reactions.settle(ctx); err != nil {
		return err
	}
	if err := r.endDeadlines(ctx, reactions); err != nil || r.NoWait {
		return err
	}
	if err := r.findDeadLetters(ctx); err != nil {
		return err
	}

	return r.awaitReadModels(ctx)
}

// newClock returns the clock with the deadlines and the reactors that the import waits for between rows.
func (r *run) newClock() *clock {
	between := &clock{run: r}
	for _, deadline := range r.Deadlines {
		if r.FireDeadlines && deadline.UsesDueTime {
			between.deadlines = append(between.deadlines, deadline)
		}
	}

	var reactors []consumerinfo.Effects
	if len(between.deadlines) > 0 || !r.Plan.IsIndependent() {
		reactors = r.Reach.Reactors
	}

	between.reactions = newChain(r, reactors)
	return between
}

// prepare makes the checks that need the system, fills the file of findEarlier, and pauses the deadlines.
func (r *run) prepare(ctx context.Context, earlier *spill.File) error {
	var newFiles []*plan.File
	history, err := r.awaitHistory(ctx)
	if err == nil {
		newFiles, err = history.findEarlier(ctx, earlier)
	}
	if err != nil {
		return fmt.Errorf("find the rows that have been imported before: %w", err)
	}

	if err := history.checkRows(ctx); err != nil {
		return err
	}

	state, err := r.readStates(ctx)
	if err == nil {
		err = r.checkPauses(state, newFiles)
	}
	if err == nil {
		err = r.record(ctx)
	}
	if err != nil {
		return err
	}

	return r.pauseDeadlines(ctx, state)
}

// whileProcessorRuns calls work, and ends it if no process decides commands, or if the pause of a deadline
// changes. A command has no timeout of its own, because it may wait behind any amount of other traffic.
func (r *run) whileProcessorRuns(ctx context.Context, work func(context.Context) error) error {
	isFinished := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer close(isFinished)
		return work(ctx)
	})
	group.Go(func() error { return r.watch(ctx, isFinished) })
	return group.Wait()
}
