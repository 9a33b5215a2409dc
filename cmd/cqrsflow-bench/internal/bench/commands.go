package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Commands configures the benchmark "commands". A zero field selects its default.
type Commands struct {
	Run
	// Kafka contains the client options for the brokers. Required.
	Kafka []kgo.Opt
	// Count is the number of commands. Half of them place orders, and the other half pay for them. The default is
	// 1,000,000.
	Count int
	// Partitions is the number of partitions of each topic. The default is 2.
	Partitions int
	// Workers is the number of the processor's workers. The default is 1.
	Workers int
	// Replication is the replication factor of the topics. The default is 1.
	Replication int16
	// Rounds is the number of batches that the commands are divided into. The processor and the bare loop both decide
	// each batch. The default is 3.
	Rounds int
	// Limit is the time limit of the whole benchmark. If it is too short, fewer commands are measured. The default is 3
	// minutes.
	Limit time.Duration
	// Latency, if not 0, measures the latency of that many commands instead, with one in flight at a time.
	Latency int
	// Rate, if not 0, measures latency instead. The benchmark sends that many commands per second without waiting
	// for earlier responses (an open loop). Count then defaults to the number of commands in 20 s.
	Rate int
	// Guarded signs the commands as a user. The processor then checks signature and permission before it decides them.
	Guarded bool
	// Permanent gives the commands permanent IDs, like those of consumers.
	Permanent bool
}

func (c Commands) withDefaults() Commands {
	c.Run = c.Run.withDefaults()
	if c.Rate > 0 {
		c.Count = cmp.Or(c.Count, 20*c.Rate)
	}

	c.Count = cmp.Or(c.Count, 1_000_000)
	c.Partitions = cmp.Or(c.Partitions, int(topology.DefaultPartitions))
	c.Workers = cmp.Or(c.Workers, 1)
	c.Replication = cmp.Or(c.Replication, 1)
	c.Rounds = cmp.Or(c.Rounds, 3)
	c.Limit = cmp.Or(c.Limit, 3*time.Minute)
	return c
}

// inputs returns the settings that the report lists.
func (c Commands) inputs() map[string]any {
	in := map[string]any{"commands": c.Count, "partitions": c.Partitions, "workers": c.Workers, "rounds": c.Rounds}
	if c.Permanent {
		in["permanent"] = true
	}
	if c.Guarded {
		in["guarded"] = true
	}

	return in
}

// RunCommands measures how many commands per second are decided exactly once, or the latency of commands, either with
// one in flight or at a constant rate.
func RunCommands(ctx context.Context, cfg Commands) (*Report, error) {
	cfg = cfg.withDefaults()
	env, err := cfg.newEnvironment(ctx, cfg.Kafka, orderType, cfg.Partitions, cfg.Replication)
	if err != nil {
		return nil, err
	}
	defer env.close()
	customers := shoptest.OrderGenerator{Rand: rand.New(rand.NewPCG(1, 2))}
	t := &traffic{environment: env, Commands: cfg, customers: customers}
	t.source = t.order
	if cfg.Guarded {
		if err := t.enableGuard(); err != nil {
			return nil, err
		}
	}

	switch {
	case cfg.Latency > 0:
		return t.latencyOneInFlight(ctx)
	case cfg.Rate > 0:
		return t.latencyAtRate(ctx)
	}

	return t.throughput(ctx)
}

// traffic generates commands and sends them to the processor and to the bare loop.
type traffic struct {
	*environment
	Commands
	// guard signs and checks commands; nil if they are not guarded.
	guard *guard
	// source returns the next command. By default, it generates commands for orders.
	source func() (wire.Command, proto.Message)
	// refused counts the commands that were refused.
	refused atomic.Int64

	customers shoptest.OrderGenerator
	orders    int           // number of orders placed so far
	unpaid    []int         // numbers of the unpaid orders
	published int           // number of commands published so far
	decided   int           // number of commands that the processor has decided
	cpu       time.Duration // CPU time that the processor used for the decided commands
}

// throughput publishes the commands in batches. Each batch is then decided three times, in changing order: by the
// processor, by the bare loop with small transactions, and by the bare loop with large transactions.
func (t *traffic) throughput(ctx context.Context) (*Report, error) {
	report := &Report{Bench: "commands", Inputs: t.inputs()}
	small := t.newBare(2_000)
	large := t.newBare(10_000)
	var processorRates []float64
	const steps = 4 // publishing, and the three measurements
	timeLeft := budget{end: time.Now().Add(t.Limit), steps: t.Rounds * steps}
	for iteration := range t.Rounds {
		publish := func(ctx context.Context) error { return t.publish(ctx, t.Count*(iteration+1)/t.Rounds) }
		if err := t.runStep(ctx, &timeLeft, publish); err != nil {
			return nil, err
		}

		turns := []func(context.Context) error{
			func(ctx context.Context) error {
				rate, err := t.decide(ctx)
				if err != nil {
					return err
				}

				processorRates = append(processorRates, rate)
				return nil
			},
			func(ctx context.Context) error { return small.catchUp(ctx, t.published) },
			func(ctx context.Context) error { return large.catchUp(ctx, t.published) },
		}
		for i := range turns {
			if err := t.runStep(ctx, &timeLeft, turns[(i+iteration)%len(turns)]); err != nil {
				return nil, err
			}
		}
	}

	if len(processorRates) == 0 || len(small.rates)+len(large.rates) == 0 {
		return nil, fmt.Errorf("no measurements within the limit of %v", t.Limit)
	}

	report.Inputs["commands"] = t.decided
	report.Ours.CPU = perRecord(t.cpu, t.decided)
	report.Bare.CPU = perRecord(small.cpu+large.cpu, small.done+large.done)
	report.Ours.Rate = median(processorRates)
	report.Bare.Rate = max(median(small.rates), median(large.rates))
	return report.finish(), nil
}

// runStep runs a step with its share of the time. A step that runs out of time is logged and is not an error.
func (t *traffic) runStep(ctx context.Context, timeLeft *budget, step func(context.Context) error) error {
	stepCtx, stop := timeLeft.next(ctx)
	defer stop()
	err := step(stepCtx)
	if ctx.Err() == nil && stepCtx.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
		t.Logger.Warn("the time limit has ended a part of the benchmark early", "limit", t.Limit.String())
		return nil
	}

	return err
}

// publish publishes commands until total commands have been published.
func (t *traffic) publish(ctx context.Context, total int) error {
	var failed atomic.Pointer[error]
	produceCtx := context.WithoutCancel(ctx)
	for t.published < total && ctx.Err() == nil && failed.Load() == nil {
		command, body, err := t.next()
		if err != nil {
			return err
		}

		var enc record.Encoder
		partition := topology.PartitionOf(command.RecordKey(), int32(t.Partitions))
		rec := enc.Command(&command, t.topics.Commands, partition, record.Protobuf, body)
		t.client.Produce(produceCtx, rec, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.CompareAndSwap(nil, &err)
			}
		})
		if t.published%1000 == 0 {
			t.Progress("publishing", t.published, t.Count)
		}
	}

	if err := t.client.Flush(produceCtx); err != nil {
		return err
	}

	if f := failed.Load(); f != nil {
		return fmt.Errorf("publish the benchmark's commands: %w", *f)
	}

	return ctx.Err()
}

// unpaidOrders is the number of orders that are unpaid at any time. Each payment is for a random unpaid order, so about
// that many orders are placed between an order and its payment.
const unpaidOrders = 8_000

// next returns a new command and its encoded body. It signs the command if the benchmark is guarded.
func (t *traffic) next() (command wire.Command, body []byte, err error) {
	t.published++
	command, message := t.source()
	command.ID = "c-" + strconv.Itoa(t.published)
	if t.Permanent {
		command.ID = wire.PermanentPrefix + command.ID
	}

	body, err = proto.Marshal(message)
	if err != nil {
		return command, body, err
	}

	if t.guard != nil {
		command.Aggregate = cmp.Or(command.Aggregate, t.typ.Name)
		err = t.guard.signer.Sign(&command, record.Protobuf, body)
	}

	return command, body, err
}

// order returns a command that places an order or pays for one.
func (t *traffic) order() (c wire.Command, body proto.Message) {
	order := t.orders
	// The number of unpaid orders grows slowly to unpaidOrders, so that a short benchmark also contains payments.
	if len(t.unpaid) <= min(unpaidOrders, t.published/10) {
		body = t.customers.Place()
		t.unpaid = append(t.unpaid, order)
		t.orders++
	} else {
		i := t.customers.IntN(len(t.unpaid))
		last := len(t.unpaid) - 1
		body = &orderv1.PayOrder{}
		order = t.unpaid[i]
		t.unpaid[i] = t.unpaid[last]
		t.unpaid = t.unpaid[:last]
	}

	return wire.Command{Type: codec.Name(body), Stream: event.StreamID("order-" + strconv.Itoa(order))}, body
}

// newProcessor returns a processor for the benchmark's topics.
func (t *traffic) newProcessor(hooks producerserver.ProcessorHooks) (producerserver.Processor, error) {
	cfg := producerserver.ProcessorConfig{
		Kafka:    t.kafka,
		Prefix:   t.prefix,
		Types:    []*aggregates.Type{t.typ},
		Dir:      t.dir,
		Instance: "bench",
		Workers:  t.Workers,
		Hooks:    hooks,
		Logger:   t.Logger,
	}
	t.guard.configure(&cfg)
	return producerserver.NewProcessor(cfg)
}

// decide runs the processor on the published commands. It returns the commands per second, measured from the time when
// all workers have their partitions to the end of the last transaction. The context can end it early.
func (t *traffic) decide(ctx context.Context) (float64, error) {
	var mu sync.Mutex
	var clock stopwatch
	done := 0
	todo := t.published - t.decided
	finished := make(chan struct{})
	var proc producerserver.Processor
	onTransaction := func(commands int, took time.Duration, committed bool) {
		if !committed || commands == 0 {
			return
		}

		steady := servesAll(proc, t.Partitions)
		mu.Lock()
		defer mu.Unlock()
		clock.transaction(commands, took, steady)
		done += commands
		if done == todo {
			close(finished)
		}

		t.Progress("deciding", t.decided+done, t.Count)
	}
	onOutcome := func(_ string, kind event.Kind, _ bool) {
		if kind != event.Accepted {
			t.refused.Add(1)
		}
	}
	proc, err := t.newProcessor(producerserver.ProcessorHooks{Transaction: onTransaction, Outcome: onOutcome})
	if err != nil {
		return 0, err
	}

	cpuBefore := processCPU()
	runCtx, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- proc.Run(runCtx) }()
	select {
	case <-finished:
		stop()
		err = <-ended
	case err = <-ended:
	}

	mu.Lock()
	defer mu.Unlock()
	t.decided += done
	t.cpu += processCPU() - cpuBefore
	switch {
	case err != nil:
		return 0, err
	case done == 0:
		return 0, fmt.Errorf("the processor decided no command in time: %w", context.Cause(ctx))
	}

	return clock.rate(), nil
}

// servesAll reports whether the processor serves all partitions. That takes a moment, because the workers join the
// group one by one.
func servesAll(p producerserver.Processor, partitions int) bool {
	parts, joined, _ := p.Status()
	n := 0
	for _, part := range parts {
		if part.State == "serving" {
			n++
		}
	}

	return joined && n == partitions
}

// stopwatch measures the rate of commands in the steady state, in which all partitions are served. If fewer than half
// of the commands were decided in that state, it measures the rate of all commands.
type stopwatch struct {
	first, last time.Time // start of the first transaction, end of the last
	all         int       // the number of all commands
	steady      time.Time // when the steady state began; zero before that
	counted     int       // the number of commands in the steady state
}

// transaction records a transaction that has just ended. steady reports whether all partitions are served.
func (s *stopwatch) transaction(commands int, took time.Duration, steady bool) {
	s.last = time.Now()
	if began := s.last.Add(-took); s.first.IsZero() || began.Before(s.first) {
		s.first = began
	}

	s.all += commands
	switch {
	case !s.steady.IsZero():
		s.counted += commands
	case steady:
		s.steady = s.last
	}
}

// rate returns the commands per second.
func (s *stopwatch) rate() float64 {
	if 2*s.counted < s.all {
		return rate(s.all, s.last.Sub(s.first))
	}

	return rate(s.counted, s.last.Sub(s.steady))
}
