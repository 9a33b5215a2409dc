package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/admin"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

const (
	// checkInterval is how often the pauses are read, and the problems are compared with the published ones.
	checkInterval = time.Second
	// reportInterval is how often a lasting problem is published again. Its text may change with each attempt, so it is
	// not published more often.
	reportInterval = consumerstate.ProblemLifetime / 6
	// keepInterval is how often the offsets of a paused consumer are renewed.
	keepInterval = time.Hour
)

// errPaused is the reason why a paused consumer does not run.
var errPaused = errors.New("it is paused")

// supervisor applies the rules that are the same for every kind of consumer in a process: a consumer runs only while it
// is not paused, its offsets are kept during a pause, and its problem is published to the other processes. It is safe
// for concurrent use.
type supervisor struct {
	states *consumerstate.Topic
	log    *slog.Logger

	mu    sync.Mutex
	gates []*pauseGate
	// state is the latest state that has been applied to the gates.
	state *consumerstate.State
}

// newSupervisor reads the pauses, and returns a supervisor. Errors wrap event.ErrUnavailable.
func newSupervisor(ctx context.Context, states *consumerstate.Topic, log *slog.Logger) (*supervisor, error) {
	state, err := states.Read(ctx)
	return &supervisor{states: states, log: log, state: state}, err
}

// pauseGate runs one consumer unless it is paused.
type pauseGate struct {
	lifecycle.Switch
	consumer admin.Consumer
	report   func() admin.Report
	// awaitsConfirmation is true if a loss has paused the consumer, and no operator.
	awaitsConfirmation atomic.Bool

	// Only Run uses these two fields.
	problem, rebuildProblem publication
	// keptAt is when the offsets were last renewed. Only keepOffsets uses it.
	keptAt time.Time
}

// publication is the state of a problem that this process publishes.
type publication struct {
	// name is the argument of consumerstate.Topic.Report.
	name string
	// hadProblem is true if there was a problem at the last check. reportedAt is when that was published, or zero.
	hadProblem bool
	reportedAt time.Time
}

// IsPaused reports whether the consumer is paused.
func (g *pauseGate) IsPaused() bool { return g.Reason() != nil }

// Add returns the gate for a consumer. report returns its state in this process.
func (s *supervisor) Add(consumer admin.Consumer, report func() admin.Report) *pauseGate {
	s.mu.Lock()
	defer s.mu.Unlock()

	gate := &pauseGate{
		consumer:       consumer,
		report:         report,
		problem:        publication{name: consumer.Name()},
		rebuildProblem: publication{name: consumerstate.RebuildOf(consumer.Name())},
	}
	s.gates = append(s.gates, gate)
	s.applyLocked(gate)
	return gate
}

func (s *supervisor) applyLocked(gate *pauseGate) {
	name := gate.consumer.Name()
	pause, isPaused := s.state.Pauses[name]
	gate.awaitsConfirmation.Store(pause.Automatic)
	if isPaused && gate.Set(errPaused) {
		s.log.Warn("a consumer is paused until `cqrsflow consumer resume`", "consumer", name, "since", pause.Since,
			"reason", cmp.Or(pause.Loss, pause.Reason))
	}
	if !isPaused && gate.Set(nil) {
		s.log.Info("a consumer is resumed", "consumer", name)
	}
}

// Refresh reads the pauses, and stops or starts the consumers accordingly. Errors wrap event.ErrUnavailable.
func (s *supervisor) Refresh(ctx context.Context) (*consumerstate.State, error) {
	s.mu.Lock()
	before := s.state
	s.mu.Unlock()

	state, err := s.states.Read(ctx)
	if err != nil {
		return nil, err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == before || state.IsLaterThan(s.state) { // A concurrent call may have applied another state.
		s.state = state
		for _, gate := range s.gates {
			s.applyLocked(gate)
		}
	}

	return state, nil
}

// CheckPause returns an error that wraps event.ErrUnavailable, unless Kafka has just confirmed that a consumer is not
// paused. An engine calls it when it takes over work, because its process may have been frozen since the last check.
func (s *supervisor) CheckPause(ctx context.Context, consumer string) error {
	state, err := s.Refresh(ctx)
	if err != nil {
		return err
	}

	if _, isPaused := state.Pauses[consumer]; isPaused {
		return fmt.Errorf("%w: %w", event.ErrUnavailable, errPaused)
	}

	return nil
}

// Run watches the consumers until ctx ends, and then returns nil.
func (s *supervisor) Run(ctx context.Context) error {
	var loops sync.WaitGroup

	// The loops are separate, so that a slow write does not delay a pause.
	repeat := func(step func(context.Context)) {
		loops.Go(func() {
			for backoff.Sleep(ctx, checkInterval) == nil {
				step(ctx)
			}
		})
	}
	repeat(func(ctx context.Context) { _, _ = s.Refresh(ctx) }) // other components report an outage of Kafka
	repeat(s.publishProblems)
	repeat(s.keepOffsets)
	loops.Wait()

	s.withdrawProblems(ctx)
	return nil
}

// withdrawProblems clears the problems of a process that stops. They would otherwise outlast a release that fixes them.
func (s *supervisor) withdrawProblems(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkInterval)
	defer cancel()

	gates, _ := s.snapshot()
	for _, gate := range gates {
		s.publish(ctx, &gate.problem, "") // after an error, the problem expires
		s.publish(ctx, &gate.rebuildProblem, "")
	}
}

func (s *supervisor) snapshot() ([]*pauseGate, *consumerstate.State) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.gates), s.state
}

func (s *supervisor) publishProblems(ctx context.Context) {
	gates, _ := s.snapshot()
	for _, gate := range gates {
		var report admin.Report
		if !gate.IsPaused() {
			report = gate.report()
		}

		s.publish(ctx, &gate.problem, report.Problem)
		s.publish(ctx, &gate.rebuildProblem, report.RebuildProblem)
	}
}

// publish publishes a problem that two checks in a row have seen, and clears one that has ended.
func (s *supervisor) publish(ctx context.Context, p *publication, problem string) {
	lasts := problem != "" && p.hadProblem
	p.hadProblem = problem != ""

	// All processes write the same record, so one whose problem has ended also clears those of the others.
	_, state := s.snapshot()
	age := time.Since(p.reportedAt)
	wasCleared := state.Problem(p.name) == "" && age > 2*checkInterval
	switch {
	case lasts && (age >= reportInterval || wasCleared):
		if s.states.Report(ctx, p.name, problem) == nil {
			p.reportedAt = time.Now()
		}
	case problem == "" && !p.reportedAt.IsZero():
		if s.states.Report(ctx, p.name, "") == nil {
			p.reportedAt = time.Time{}
		}
	}
}

// keepOffsets renews the offsets of the consumers that have been paused for a long time.
func (s *supervisor) keepOffsets(ctx context.Context) {
	gates, state := s.snapshot()
	for _, gate := range gates {
		pause, isPaused := state.Pauses[gate.consumer.Name()]
		if !isPaused || time.Since(pause.Since) < keepInterval || time.Since(gate.keptAt) < keepInterval {
			continue
		}

		gate.keptAt = time.Now()
		for _, group := range gate.consumer.RetainedGroups() {
			if err := s.states.KeepOffsets(ctx, group); err != nil && ctx.Err() == nil {
				s.log.Warn("the offsets of a paused consumer were not renewed; trying again in an hour",
					"consumer", gate.consumer.Name(), "error", err)
			}
		}
	}
}
