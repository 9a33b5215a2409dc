package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// logs has the partitions of the three topics, with their offsets when the comparison began.
type logs struct {
	commands, outcomes, events map[int32]span
	// recoveries tell how partitions count that have lost data.
	recoveries topology.Recoveries
}

// Run compares two variants on the current content of the log. It writes nothing to Kafka and joins no consumer
// group. Memory stays within the limits of cfg, whatever the size of the log.
//
// A version that panics, never finishes or is not deterministic is reported, and does not cause an error. Errors wrap
// event.ErrConfig, event.ErrUnavailable, event.ErrNotFound if a topic is missing, event.ErrCorrupt if the topics
// contradict each other, or the error of ctx.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}

	l, err := open(ctx, &cfg)
	if err != nil {
		return nil, err
	}

	var total, done atomic.Int64
	for _, spans := range []map[int32]span{l.commands, l.outcomes, l.events} {
		for _, s := range spans {
			total.Add(max(0, s.to-s.from))
		}
	}

	read := func(n int64) {
		if now := done.Add(n); now/1024 != (now-n)/1024 {
			cfg.Progress(now, total.Load())
		}
	}
	var chosen map[event.StreamKey]bool
	if cfg.Streams > 0 {
		for _, s := range l.outcomes {
			total.Add(max(0, s.to-s.from))
		}

		if chosen, err = choose(ctx, &cfg, l.outcomes, read); err != nil {
			return nil, err
		}
	}

	var variants [2]aggregates.Variant
	var out [2]atomic.Bool
	for i, name := range []string{cfg.Control, cfg.Candidate} {
		variants[i], _ = cfg.Type.Variant(name)
	}

	samples := newReservoir(cfg.Samples)
	partitions := slices.Sorted(maps.Keys(l.commands))
	tallies := make([]*tally, len(partitions))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(cfg.Workers)
	for i, p := range partitions {
		tallies[i] = newTally(len(cfg.Metrics))
		g.Go(func() error {
			r := &replay{
				cfg: &cfg, partition: p, chosen: chosen, tally: tallies[i], samples: samples,
				states: newStates(cfg.Log, len(cfg.Metrics), cfg.StateBytes/int64(cfg.Workers)),
			}
			return r.partitionOf(gctx, l, variants, &out, read)
		})
	}

	if err := g.Wait(); err != nil {
		return nil, err
	}

	all := newTally(len(cfg.Metrics))
	for _, t := range tallies { // in the order of partitions, so that the examples are the same each time
		all.merge(t, cfg.Examples)
	}

	rep := newReport(&cfg, all)
	if !out[control].Load() && !out[candidate].Load() {
		rep.Speed = measure(ctx, &cfg, variants, samples.samples)
	}

	cfg.Progress(total.Load(), total.Load())
	return rep, ctx.Err()
}

// partitionOf opens the topics of the partition, starts the versions, and runs the replay.
func (r *replay) partitionOf(
	ctx context.Context,
	l *logs,
	variants [2]aggregates.Variant,
	out *[2]atomic.Bool,
	read func(int64),
) (err error) {
	r.join = &join{aggregate: r.cfg.Log.Name}
	if a := l.recoveries.Of(r.cfg.Log.Name, r.partition); a != nil && a.Commands != nil {
		r.join.lost = a.Commands.Events
	}

	for _, t := range []struct {
		tail  **tail
		spans map[int32]span
	}{{&r.join.commands, l.commands}, {&r.join.outcomes, l.outcomes}, {&r.join.events, l.events}} {
		if *t.tail, err = newTail(r.cfg.Kafka, t.spans[r.partition], read); err != nil {
			return err
		}
		defer (*t.tail).close()
	}

	for i := range r.subjects {
		r.subjects[i] = newSubject(i, variants[i], r.cfg, &out[i])
		defer r.subjects[i].close()
	}
	defer func() { err = errors.Join(err, r.states.close()) }()
	return r.run(ctx)
}

// open gets the offsets of the topics. Outcomes come first, so that the events of these outcomes are included in the
// offsets of the events topic. The exception is a transaction that is just being committed (see recorded.open).
func open(ctx context.Context, cfg *Config) (*logs, error) {
	cl, err := kafkaclient.New(cfg.Kafka...)
	if err != nil {
		return nil, fmt.Errorf("%w: compare: %w", event.ErrConfig, err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	topics := topology.TopicsOf(cfg.Prefix, cfg.Log.Name)
	l := &logs{}
	for _, t := range []struct {
		into  *map[int32]span
		topic string
	}{{&l.outcomes, topics.Outcomes}, {&l.events, topics.Events}, {&l.commands, topics.Commands}} {
		if *t.into, err = bounds(ctx, adm, t.topic); err != nil {
			return nil, err
		}
	}

	if l.recoveries, err = topology.ReadRecoveries(ctx, cl, cfg.Kafka, cfg.Prefix); err != nil {
		return nil, err
	}

	if len(l.commands) != len(l.events) || len(l.commands) != len(l.outcomes) {
		return nil, fmt.Errorf("%w: %s, %s and %s have %d, %d and %d partitions; all topics of an aggregate type "+
			"must have the same number", event.ErrCorrupt,
			topics.Commands, topics.Events, topics.Outcomes, len(l.commands), len(l.events), len(l.outcomes))
	}

	l.leaveLost(cfg.Log.Name)
	return l, nil
}

// leaveLost skips commands from before a loss, and their outcomes, because their offsets now belong to
// other commands. Their events are still read, because later states depend on them.
func (l *logs) leaveLost(aggregate string) {
	for n := range l.commands {
		a := l.recoveries.Of(aggregate, n)
		if a == nil || a.Commands == nil {
			continue
		}

		commands, outcomes := l.commands[n], l.outcomes[n]
		commands.from = max(commands.from, a.Commands.Next)
		outcomes.from = max(outcomes.from, a.Commands.Outcomes)
		l.commands[n], l.outcomes[n] = commands, outcomes
	}
}
