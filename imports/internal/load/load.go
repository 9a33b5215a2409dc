package load

import (
	"context"
	"fmt"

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
}

// Config contains the arguments of Run. Only NoWait is optional.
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

	// NoWait leaves out step 3.
	NoWait bool
}

// Observer learns how an import proceeds. Its methods are called from several goroutines.
type Observer interface {
	// Decided receives each entry when its commands have outcomes, in the order of the file. reason is empty unless a
	// command was refused or not applied. An error stops the import.
	Decided(entry *plan.Entry, reason string) error
	// Waiting is called now and then during a long wait for a consumer.
	Waiting(consumer string)
}

// run is the state of one call of Run.
type run struct {
	Config
	states *consumerstate.Topic
	report Report
}

// Run imports a plan. The report is valid even if there is an error. Refused commands are no error.
func Run(ctx context.Context, cfg Config) (Report, error) {
	r := &run{Config: cfg, states: consumerstate.New(cfg.Client, cfg.Kafka, cfg.Prefix), report: newReport(cfg.Plan)}

	err := r.whileProcessorRuns(ctx, r.steps)
	return r.report, err
}

func (r *run) steps(ctx context.Context) error {
	ordering := r.Reach.Reactors
	if r.Plan.Independent {
		ordering = nil
	}

	reactions := newChain(r, ordering)
	if err := reactions.settle(ctx); err != nil {
		return err
	}

	earlier, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return err
	}
	defer earlier.Discard()

	if err := r.findEarlier(ctx, earlier); err != nil {
		return fmt.Errorf("find the rows that have been imported before: %w", err)
	}
	if err := r.sendAll(ctx, reactions, earlier); err != nil || r.NoWait {
		return err
	}

	if err := newChain(r, r.Reach.Reactors).settle(ctx); err != nil {
		return err
	}
	if err := r.findDeadLetters(ctx); err != nil {
		return err
	}

	return r.awaitReadModels(ctx)
}

// whileProcessorRuns calls work, and ends it if no process decides commands. A command has no timeout of its own,
// because it may wait behind any amount of other traffic.
func (r *run) whileProcessorRuns(ctx context.Context, work func(context.Context) error) error {
	isFinished := make(chan struct{})
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		defer close(isFinished)
		return work(ctx)
	})
	group.Go(func() error { return r.watch(ctx, r.processor(), isFinished) })
	return group.Wait()
}
