package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// turns is how often each side of a latency benchmark (the processor and the bare loop) is measured.
const turns = 4

// latencyOneInFlight measures latency with one command in flight, from publishing a command to reading its outcome.
func (t *traffic) latencyOneInFlight(ctx context.Context) (*Report, error) {
	report := &Report{Bench: "commands-latency", Inputs: t.inputs()}
	delete(report.Inputs, "commands")
	delete(report.Inputs, "rounds")
	report.Inputs["inFlight"] = 1
	report.Inputs["samples"] = t.Latency
	return report, t.measureLatencies(ctx, report, t.Latency, t.sendSequentially)
}

// sendSequentially sends each command after the outcome of the previous command, and returns n latencies.
func (t *traffic) sendSequentially(ctx context.Context, pub *producerserver.Publisher, n int) ([]time.Duration, error) {
	var latencies []time.Duration
	for i := range n + 1 {
		command, body, err := t.next()
		if err != nil {
			return nil, err
		}

		began := time.Now()
		outcome, err := pub.Do(ctx, command, t.typ.Name, record.Protobuf, body)
		if err != nil {
			return nil, err
		}
		if outcome.Kind != event.Accepted {
			return nil, fmt.Errorf("a command was %s: %s", outcome.Kind, outcome.Message)
		}
		if i > 0 { // the first command waits for the processor to join its group
			latencies = append(latencies, time.Since(began))
		}
	}

	return latencies, nil
}

// latencyAtRate measures latency at a constant rate, from the time when a command was due to reading its outcome. So
// the latency of a command that was delayed by earlier ones includes the delay.
func (t *traffic) latencyAtRate(ctx context.Context) (*Report, error) {
	report := &Report{Bench: "commands-latency", Inputs: t.inputs()}
	delete(report.Inputs, "rounds")
	report.Inputs["rate"] = t.Rate
	return report, t.measureLatencies(ctx, report, t.Count, t.sendAtRate)
}

// sendAtRate sends commands at the configured rate without waiting for their outcomes, and returns n latencies.
func (t *traffic) sendAtRate(ctx context.Context, pub *producerserver.Publisher, n int) ([]time.Duration, error) {
	command, body, err := t.next()
	if err != nil {
		return nil, err
	}

	// The first command waits for the processor to join its group.
	if _, err := pub.Do(ctx, command, t.typ.Name, record.Protobuf, body); err != nil {
		return nil, err
	}

	warmUp := min(n/4, t.Rate) // these commands take at most a second and are not measured
	var mu sync.Mutex
	latencies := make([]time.Duration, 0, n)
	var failure error
	var pending sync.WaitGroup
	defer pending.Wait()
	err = pace(ctx, t.Rate, n+warmUp, func(i int, due time.Time) error {
		command, body, err := t.next()
		if err != nil {
			return err
		}

		pending.Add(1)
		err = pub.Enqueue(ctx, command, t.typ.Name, record.Protobuf, body, func(_ wire.Outcome, err error) {
			defer pending.Done()
			latency := time.Since(due)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failure = cmp.Or(failure, err)
			} else if i >= warmUp {
				latencies = append(latencies, latency)
			}
		})
		if err != nil {
			pending.Done()
		}

		return err
	})
	pending.Wait()
	return latencies, errors.Join(err, failure)
}

// pace makes count calls of the callback, perSecond of them each second. The callback receives the time at which its
// call was due. Late calls do not delay later ones.
func pace(ctx context.Context, perSecond, count int, callback func(i int, due time.Time) error) error {
	begin := time.Now()
	for i := range count {
		due := begin.Add(time.Duration(i) * time.Second / time.Duration(perSecond))
		if wait := time.Until(due); wait > 0 {
			if err := backoff.Sleep(ctx, wait); err != nil {
				return err
			}
		}

		if err := callback(i, due); err != nil {
			return err
		}
	}

	return nil
}

// measureLatencies sends n commands to the processor and n commands to the bare loop, in alternating turns. It stores
// the percentiles of the latencies in the report.
func (t *traffic) measureLatencies(
	ctx context.Context,
	report *Report,
	n int,
	send func(context.Context, *producerserver.Publisher, int) ([]time.Duration, error),
) error {
	ctx, cancel := context.WithTimeoutCause(ctx, t.Limit,
		fmt.Errorf("not done within %v: %w", t.Limit, context.DeadlineExceeded))
	defer cancel()
	bare := t.newBare(10_000)
	bare.from = t.bare.Commands // separate topics, which contain only the bare loop's outcomes
	const processorSide, bareSide = 0, 1
	var took [2][]time.Duration
	for turn := range turns {
		for i := range 2 {
			side := (i + turn) % 2
			prefix := t.barePrefix()
			run := bare.run
			steady := func() bool { return true }
			if side == processorSide {
				p, err := t.newProcessor(producerserver.ProcessorHooks{})
				if err != nil {
					return err
				}

				prefix = t.prefix
				run = p.Run
				steady = func() bool { return servesAll(p, t.Partitions) }
			}

			count := n*(turn+1)/turns - n*turn/turns
			sendWhenSteady := func(ctx context.Context, pub *producerserver.Publisher) ([]time.Duration, error) {
				if err := waitUntil(ctx, steady); err != nil {
					return nil, err
				}

				return send(ctx, pub, count)
			}
			latencies, err := t.turn(ctx, prefix, run, sendWhenSteady)
			if err != nil {
				return err
			}

			took[side] = append(took[side], latencies...)
			t.Progress("measuring", 2*turn+i+1, 2*turns)
		}
	}

	report.Ours = percentiles(took[processorSide])
	report.Bare = percentiles(took[bareSide])
	report.finish()
	return nil
}

// turn takes one measurement. It runs two functions concurrently: "run" decides commands, and "send" publishes them.
func (t *traffic) turn(ctx context.Context, prefix string, run func(context.Context) error,
	send func(context.Context, *producerserver.Publisher) ([]time.Duration, error),
) (took []time.Duration, err error) {
	t.unpaid = nil // the unpaid orders were placed in the other side's topics, so they cannot be paid here
	pub, err := producerserver.NewPublisher(ctx, producerserver.PublisherConfig{
		Kafka:      t.kafka,
		Prefix:     prefix,
		Aggregates: []string{t.typ.Name},
		InFlight:   100_000,
		Logger:     t.Logger,
	})
	if err != nil {
		return nil, err
	}
	defer pub.Close()
	turnCtx, stop := context.WithCancel(ctx)
	defer stop()
	err = Each(turnCtx, 2, func(ctx context.Context, i int) error {
		if i == 0 {
			return checkEarlyExit(turnCtx, "the decider", run(ctx))
		}

		var sendErr error
		took, sendErr = send(ctx, pub)
		stop()
		return sendErr
	})
	return took, err
}

// waitUntil waits until the condition is true. It keeps the time in which workers join their group out of the
// measurements.
func waitUntil(ctx context.Context, condition func() bool) error {
	for !condition() {
		if backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			return fmt.Errorf("not ready: %w", context.Cause(ctx))
		}
	}

	return nil
}

// checkEarlyExit returns err, or a new error if the named task returned nil before the context ended.
func checkEarlyExit(ctx context.Context, task string, err error) error {
	if err == nil && ctx.Err() == nil {
		return fmt.Errorf("%s ended early", task)
	}

	return err
}
