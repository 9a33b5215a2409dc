package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// progressInterval is the number of records between two calls of Config.Progress.
const progressInterval = 1024

// progress counts the offsets that have been read. Its method add is safe for concurrent use.
type progress struct {
	report func(done, total int64)
	total  int64
	done   atomic.Int64
}

func (p *progress) add(n int64) {
	now := p.done.Add(n)
	if crossedInterval := now/progressInterval != (now-n)/progressInterval; crossedInterval {
		p.report(now, p.total)
	}
}

// logs contains the partitions of the three topics, with their offsets when the comparison began.
type logs struct {
	typ                        *aggregates.Type
	client                     *kgo.Client
	commands, outcomes, events map[int32]partitionlog.Span
	// recoveries describe the partitions that have lost data, and the offsets at which they continue.
	recoveries topology.Recoveries
}

// Run compares two variants on the current content of the log. It writes nothing to Kafka and joins no consumer
// group. Memory stays within the limits of cfg, whatever the size of the log.
//
// A variant that panics, never finishes or is not deterministic is reported, and does not cause an error. Errors wrap
// event.ErrConfig, event.ErrUnavailable, event.ErrNotFound if a topic is missing, event.ErrCorrupt if the topics
// contradict each other, or ctx.Err().
func Run(ctx context.Context, cfg Config) (*Report, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}

	ignored, err := newIgnoredFields(cfg.Log, cfg.Ignore)
	if err != nil {
		return nil, err
	}

	client, err := kafkaclient.New(cfg.Kafka...)
	if err != nil {
		return nil, fmt.Errorf("%w: compare: %w", event.ErrConfig, err)
	}
	defer client.Close()

	topics, err := openLogs(ctx, client, cfg.Prefix, cfg.Log)
	if err != nil {
		return nil, err
	}

	if err := cfg.chooseVariants(ctx, topics); err != nil {
		return nil, err
	}

	if cfg.Whole {
		return runWhole(ctx, &cfg, client)
	}

	read := &progress{report: cfg.Progress, total: countOffsets(topics.commands, topics.outcomes, topics.events)}
	onRead := read.add
	var chosen map[event.StreamKey]bool
	if cfg.Streams > 0 {
		// Choosing the streams reads the commands and the outcomes one more time.
		read.total += countOffsets(topics.commands, topics.outcomes)
		if chosen, err = chooseStreams(ctx, &cfg, topics, onRead); err != nil {
			return nil, err
		}
	}

	var variants [2]aggregates.Variant
	var excluded [2]atomic.Bool
	for i, name := range []string{cfg.Control, cfg.Candidate} {
		variants[i], _ = cfg.Type.Variant(name)
	}

	samples := newReservoir(cfg.Samples)
	partitions := slices.Sorted(maps.Keys(topics.commands))
	tallies := make([]*tally, len(partitions))
	workers, workerCtx := errgroup.WithContext(ctx)
	workers.SetLimit(cfg.Workers)
	for i, partition := range partitions {
		tallies[i] = newTally(len(cfg.Metrics))
		workers.Go(func() error {
			r := &replay{
				cfg:       &cfg,
				partition: partition,
				chosen:    chosen,
				ignored:   ignored,
				tally:     tallies[i],
				samples:   samples,
				states:    newStates(cfg.Log, len(cfg.Metrics), cfg.StateBytes/int64(cfg.Workers)),
			}
			return r.runPartition(workerCtx, topics, variants, &excluded, onRead)
		})
	}

	if err := workers.Wait(); err != nil {
		return nil, err
	}

	all := newTally(len(cfg.Metrics))
	for _, t := range tallies { // in the order of partitions, so that the examples are the same each time
		all.merge(t, cfg.Examples)
	}

	report := newReport(&cfg, ignored, all)
	report.Consequences = consequencesOf(&cfg, all)
	if report.Consequences == nil || !report.Consequences.ChangeTotals {
		for i, metric := range cfg.Metrics {
			report.Metrics = append(report.Metrics, newEffect(metric, all.metrics[i], all.streams))
		}
	}

	if !excluded[control].Load() && !excluded[candidate].Load() {
		report.Speed = measureSpeed(ctx, &cfg, variants, samples.samples)
	}

	cfg.Progress(read.total, read.total)
	return report, ctx.Err()
}

// countOffsets returns the total length of the partitions of some topics.
func countOffsets(topics ...map[int32]partitionlog.Span) (count int64) {
	for _, spans := range topics {
		for _, s := range spans {
			count += max(0, s.To-s.From)
		}
	}

	return count
}

// runPartition opens the topics of the partition, starts the evaluators, and runs the replay.
func (r *replay) runPartition(
	ctx context.Context,
	topics *logs,
	variants [2]aggregates.Variant,
	excluded *[2]atomic.Bool,
	onRead func(int64),
) (err error) {
	r.join = openJoin(ctx, r.cfg.Cipher, topics, r.partition, onRead)
	defer r.join.close()

	for i := range r.evaluators {
		r.evaluators[i] = newEvaluator(i, variants[i], r.cfg, &excluded[i])
		defer r.evaluators[i].close()
	}
	defer func() { err = errors.Join(err, r.states.close()) }()
	return r.run(ctx)
}

// openLogs reads the offsets of the topics. It reads the end of the outcomes topic first, so that the events of all
// these outcomes are before the end that it then reads for the events topic. The exception is a Kafka transaction that
// is being committed at that moment (see recordedCommand.incomplete).
func openLogs(ctx context.Context, client *kgo.Client, prefix string, log *aggregates.Type) (*logs, error) {
	admin := kadm.NewClient(client)
	topics := topology.TopicsOf(prefix, log.Name)
	out := &logs{typ: log, client: client}
	var err error
	if out.outcomes, err = listSpans(ctx, admin, topics.Outcomes); err != nil {
		return nil, err
	}

	if out.events, err = listSpans(ctx, admin, topics.Events); err != nil {
		return nil, err
	}

	if out.commands, err = listSpans(ctx, admin, topics.Commands); err != nil {
		return nil, err
	}

	if out.recoveries, err = topology.ReadRecoveries(ctx, client, prefix); err != nil {
		return nil, err
	}

	if len(out.commands) != len(out.events) || len(out.commands) != len(out.outcomes) {
		return nil, fmt.Errorf("%w: %s, %s and %s have %d, %d and %d partitions; all topics of an aggregate type "+
			"must have the same number", event.ErrCorrupt,
			topics.Commands, topics.Events, topics.Outcomes, len(out.commands), len(out.events), len(out.outcomes))
	}

	out.skipLostCommands(log.Name)
	return out, nil
}

// skipLostCommands skips the commands and outcomes from before a loss of the commands topic, because new commands have
// reused the offsets of the lost commands. The events from that time are still read, because later states depend on
// them.
func (l *logs) skipLostCommands(aggregate string) {
	for partition := range l.commands {
		recovery := l.recoveries.Of(aggregate, partition)
		if recovery == nil || recovery.Commands == nil {
			continue
		}

		commands := l.commands[partition]
		outcomes := l.outcomes[partition]
		commands.From = max(commands.From, recovery.Commands.Next)
		outcomes.From = max(outcomes.From, recovery.Commands.Outcomes)
		l.commands[partition] = commands
		l.outcomes[partition] = outcomes
	}
}
