package bench

import (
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
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/processor"
	"github.com/cqrsflow/cqrsflow/schemas"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Commands configures the benchmark "commands". Zero values mean the defaults, which are in the comments.
type Commands struct {
	Run
	// Kafka has the client options for the brokers. Required.
	Kafka []kgo.Opt
	// Count is the number of commands; 1,000,000. They place half as many orders, on Partitions (8), and pay for them.
	Count, Partitions int
	// Workers is the processor's number of workers; 2.
	Workers int
	// Replication is that of the topics; 1.
	Replication int16
	// Rounds is the number of parts that the commands are divided into, each decided by both sides; 3.
	Rounds int
	// Limit is the time limit of the whole benchmark; 3 minutes. If it is too short, fewer commands are measured.
	Limit time.Duration
	// Latency, if not 0, measures the latency of that many commands instead, with one in flight at a time.
	Latency int
	// Rate, if not 0, measures latency instead while sending that many commands per second, whether or not earlier ones
	// have been answered (an open loop). The default of Count is then the number of commands in 20 s.
	Rate int
	// Guarded signs the commands as a user. The processor then checks signature and permission before it decides them.
	Guarded bool
}

func (c Commands) withDefaults() Commands {
	c.Run = c.Run.withDefaults()
	if c.Rate > 0 {
		def(&c.Count, 20*c.Rate)
	}

	def(&c.Count, 1_000_000)
	def(&c.Partitions, 8)
	def(&c.Workers, 2)
	def(&c.Replication, 1)
	def(&c.Rounds, 3)
	def(&c.Limit, 3*time.Minute)
	return c
}

func (c Commands) inputs() map[string]any {
	in := map[string]any{"commands": c.Count, "partitions": c.Partitions, "workers": c.Workers, "rounds": c.Rounds}
	if c.Guarded {
		in["guarded"] = true
	}

	return in
}

// RunCommands measures how many commands per second are decided exactly once, or the latency of commands, either with
// one in flight or at a constant rate.
func RunCommands(ctx context.Context, c Commands) (*Report, error) {
	c = c.withDefaults()
	b, err := c.lay(ctx, c.Kafka, orderType, c.Partitions, c.Replication)
	if err != nil {
		return nil, err
	}
	defer b.close()
	t := &traffic{bed: b, Commands: c, customers: customers{rand.New(rand.NewPCG(1, 2))}}
	t.source = t.order
	if c.Guarded {
		if err := t.guarded(); err != nil {
			return nil, err
		}
	}

	switch {
	case c.Latency > 0:
		return t.oneInFlight(ctx)
	case c.Rate > 0:
		return t.atRate(ctx)
	}

	return t.throughput(ctx)
}

// traffic generates commands for orders and has them decided.
type traffic struct {
	*bed
	Commands
	// guard signs and checks commands; nil if they are not guarded.
	guard *guard
	// source returns the next command; by default one for an order.
	source func() (event.Command, proto.Message)
	// refused counts the commands that were not accepted.
	refused atomic.Int64

	customers customers
	orders    int           // placed so far
	unpaid    []int         // orders
	published int           // commands so far
	decided   int           // by the processor
	cpu       time.Duration // that it took for them
}

// throughput publishes the commands in parts. Each part is then decided by the processor and by the bare loop, with
// small and with large transactions, in changing order.
func (t *traffic) throughput(ctx context.Context) (*Report, error) {
	r := &Report{Bench: "commands", Inputs: t.inputs()}
	small := t.newBare(2_000)
	large := t.newBare(10_000)
	var ours []float64
	const steps = 4
	left := budget{time.Now().Add(t.Limit), t.Rounds * steps}
	for round := range t.Rounds {
		if err := t.within(ctx, &left, func(ctx context.Context) error {
			return t.publish(ctx, t.Count*(round+1)/t.Rounds)
		}); err != nil {
			return nil, err
		}

		turns := []func(context.Context) error{
			func(ctx context.Context) error {
				rate, err := t.decide(ctx)
				if err == nil {
					ours = append(ours, rate)
				}

				return err
			},
			func(ctx context.Context) error { return small.catchUp(ctx, t.published) },
			func(ctx context.Context) error { return large.catchUp(ctx, t.published) },
		}
		for i := range turns {
			if err := t.within(ctx, &left, turns[(i+round)%len(turns)]); err != nil {
				return nil, err
			}
		}
	}

	if len(ours) == 0 || len(small.rates)+len(large.rates) == 0 {
		return nil, fmt.Errorf("no measurements within the limit of %v", t.Limit)
	}

	r.Inputs["commands"] = t.decided
	r.Ours.CPU = perRecord(t.cpu, t.decided)
	r.Bare.CPU = perRecord(small.cpu+large.cpu, small.done+large.done)
	r.Ours.Rate = median(ours)
	r.Bare.Rate = max(median(small.rates), median(large.rates))
	return r.finish(), nil
}

// within runs a step with its share of the time. It is not an error if that is too short.
func (t *traffic) within(ctx context.Context, left *budget, step func(context.Context) error) error {
	run, stop := left.next(ctx)
	defer stop()
	err := step(run)
	if ctx.Err() == nil && run.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
		t.Logger.Warn("the time limit has ended a part of the benchmark early", "limit", t.Limit.String())
		return nil
	}

	return err
}

// publish publishes commands until there are total.
func (t *traffic) publish(ctx context.Context, total int) error {
	var failed atomic.Pointer[error]
	sent := context.WithoutCancel(ctx)
	for t.published < total && ctx.Err() == nil && failed.Load() == nil {
		c, body, err := t.next()
		if err != nil {
			return err
		}

		var enc record.Encoder
		rec := enc.Command(&c, t.topics.Commands, topology.PartitionOf(c.Address().RecordKey(), int32(t.Partitions)),
			record.Protobuf, body)
		t.cl.Produce(sent, rec, func(_ *kgo.Record, err error) {
			if err != nil {
				failed.CompareAndSwap(nil, &err)
			}
		})
		if t.published%1000 == 0 {
			t.Progress("publishing", t.published, t.Count)
		}
	}

	if err := t.cl.Flush(sent); err != nil {
		return err
	}

	if f := failed.Load(); f != nil {
		return fmt.Errorf("publish the benchmark's commands: %w", *f)
	}

	return ctx.Err()
}

// waiting is how many orders are unpaid at any time. Each payment is for one of them at random, so about that many
// orders are placed between an order and its payment.
const waiting = 8_000

// next returns a new command.
func (t *traffic) next() (c event.Command, body []byte, err error) {
	t.published++
	c, m := t.source()
	c.ID = "c-" + strconv.Itoa(t.published)
	if body, err = proto.Marshal(m); err == nil && t.guard != nil {
		err = t.guard.signer.Sign(&c, record.Protobuf, body)
	}

	return c, body, err
}

// order returns a command that places an order or pays for one.
func (t *traffic) order() (c event.Command, body proto.Message) {
	order := t.orders
	if len(t.unpaid) <= min(waiting, t.published/10) {
		body = t.customers.place()
		t.unpaid = append(t.unpaid, order)
		t.orders++
	} else {
		i := t.customers.IntN(len(t.unpaid))
		last := len(t.unpaid) - 1
		body, order, t.unpaid[i], t.unpaid = &orderv1.PayOrder{}, t.unpaid[i], t.unpaid[last], t.unpaid[:last]
	}

	return event.Command{Type: schemas.Name(body), Stream: event.StreamID("order-" + strconv.Itoa(order))}, body
}

func (t *traffic) processor(hooks processor.Hooks) (*processor.Processor, error) {
	cfg := processor.Config{
		Kafka:    t.kafka,
		Prefix:   t.prefix,
		Types:    []*aggregates.Type{t.typ},
		Dir:      t.dir,
		Instance: "bench",
		Workers:  t.Workers,
		Hooks:    hooks,
		Logger:   t.Logger,
	}
	t.guard.on(&cfg)
	return processor.NewProcessor(cfg)
}

// decide runs the processor on the published commands. It returns the rate from the time when all workers have their
// partitions to the end of the last transaction. The context can end it early.
func (t *traffic) decide(ctx context.Context) (float64, error) {
	var mu sync.Mutex
	var clock stopwatch
	done, todo := 0, t.published-t.decided
	finished := make(chan struct{})
	var p *processor.Processor
	p, err := t.processor(processor.Hooks{Transaction: func(commands int, took time.Duration, committed bool) {
		if !committed || commands == 0 {
			return
		}

		steady := serving(p, t.Partitions)
		mu.Lock()
		defer mu.Unlock()
		clock.transaction(commands, took, steady)
		done += commands
		if done == todo {
			close(finished)
		}

		t.Progress("deciding", t.decided+done, t.Count)
	}, Outcome: func(_ string, kind event.Kind, _ bool) {
		if kind != event.Accepted {
			t.refused.Add(1)
		}
	}})
	if err != nil {
		return 0, err
	}

	began := cpu()
	run, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- p.Run(run) }()
	select {
	case <-finished:
		stop()
		err = <-ended
	case err = <-ended:
	}

	mu.Lock()
	defer mu.Unlock()
	t.decided += done
	t.cpu += cpu() - began
	switch {
	case err != nil:
		return 0, err
	case done == 0:
		return 0, fmt.Errorf("the processor decided no command in time: %w", context.Cause(ctx))
	}

	return clock.rate(), nil
}

// serving reports whether all partitions are served. That takes a moment, because the workers join the group one by
// one.
func serving(p *processor.Processor, partitions int) bool {
	parts, joined, _ := p.Status()
	n := 0
	for _, part := range parts {
		if part.State == "serving" {
			n++
		}
	}

	return joined && n == partitions
}

// stopwatch measures the transactions after the state is steady. If those are less than half of all, it counts all of
// them.
type stopwatch struct {
	first, last time.Time // begin of the first transaction, end of the last
	all         int
	steady      time.Time
	counted     int // commands since steady
}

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

func (s *stopwatch) rate() float64 {
	if 2*s.counted < s.all {
		return rate(s.all, s.last.Sub(s.first))
	}

	return rate(s.counted, s.last.Sub(s.steady))
}
