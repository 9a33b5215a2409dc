// Package assignments assigns variants to commands. It follows the events of experiments from the beginning, and keeps
// the running experiments in memory. An assignment depends only on the plans and the unit (a customer, stream or user),
// so it is the same in every process and after every restart. Until a process has read that an experiment was started
// or stopped, it continues to assign as before.
package assignments

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Config configures a Follower. Kafka and Experiment are required.
type Config struct {
	// Kafka are the options of the Kafka client.
	Kafka []kgo.Opt
	// Prefix is the prefix of the topics; empty means topology.DefaultPrefix.
	Prefix string
	// Experiment is the aggregate type of experiments.
	Experiment *aggregates.Type
	// Types are the aggregate types whose variants can be tested, by name. They provide the default variants. A
	// warning is logged if a running plan uses a variant that its type does not have.
	Types map[string]*aggregates.Type
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Follower follows the experiments and assigns variants, as long as Run is running. Create it with New. It is safe
// for concurrent use.
type Follower struct {
	cfg   Config
	topic string
	// current contains the current experiments. It is replaced, never modified.
	current atomic.Pointer[plans]
	// loaded is closed when the Follower becomes ready. Until then, notReady is the reason.
	loaded   chan struct{}
	notReady atomic.Pointer[string]

	// The fields below are used only by Run.
	streams map[event.StreamID]*stream
	names   record.Names
}

// stream is the folded state of an experiment. If one of its events could not be applied, the experiment is broken and
// counts as stopped.
type stream struct {
	aggregates.Snapshot
	broken bool
}

// New returns a Follower for cfg. It does not connect to the brokers. Errors wrap event.ErrConfig.
func New(cfg Config) (*Follower, error) {
	if len(cfg.Kafka) == 0 || cfg.Experiment == nil {
		return nil, fmt.Errorf("%w: assignments: Kafka and Experiment are required", event.ErrConfig)
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())

	f := &Follower{
		cfg:     cfg,
		topic:   topology.TopicsOf(cfg.Prefix, cfg.Experiment.Name).Events,
		loaded:  make(chan struct{}),
		streams: map[event.StreamID]*stream{},
	}
	f.current.Store(&plans{})
	f.notReady.Store(new("experiments have not been read yet"))
	return f, nil
}

// Ready reports whether all experiments that existed at the start have been read. If not, it also returns the reason.
// Once ready, a Follower stays ready: if it cannot reach Kafka, it continues with the experiments that it has.
func (f *Follower) Ready() (ready bool, reason string) {
	select {
	case <-f.loaded:
		return true, ""
	default:
		return false, *f.notReady.Load()
	}
}

// Loaded returns a channel that is closed when the Follower becomes ready.
func (f *Follower) Loaded() <-chan struct{} { return f.loaded }

// Run follows the events until ctx ends, and then returns nil.
func (f *Follower) Run(ctx context.Context) error {
	client, err := partitionlog.NewPoller(partitionlog.PollerConfig{
		Kafka:       f.cfg.Kafka,
		Consumer:    []kgo.Opt{kgo.ConsumeTopics(f.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())},
		KeepMarkers: true, // the last record is a transaction marker
		Log:         f.cfg.Logger,
	})
	if err != nil {
		return fmt.Errorf("%w: assignments: Kafka client: %w", event.ErrConfig, err)
	}
	defer client.Close()

	// unread contains the end offset of each partition that has not been read to its end yet. The Follower is ready
	// once the map is empty.
	unread := f.waitForEndOffsets(ctx, kadm.NewClient(client.Client()))
	for ctx.Err() == nil {
		if len(unread) == 0 {
			if ready, _ := f.Ready(); !ready {
				close(f.loaded)
			}
		}

		fetches := client.Poll(ctx, 0)
		if ctx.Err() != nil || fetches.IsClientClosed() {
			break
		}

		fetches.EachError(func(_ string, partition int32, err error) {
			f.cfg.Logger.Warn("the events of experiments cannot be read; the known plans stay in use until they can",
				"topic", f.topic, "partition", partition, "error", err)
		})
		changed := false
		fetches.EachRecord(func(r *kgo.Record) {
			if f.apply(r) {
				changed = true
			}

			if end, ok := unread[r.Partition]; ok && r.Offset+1 >= end {
				delete(unread, r.Partition)
			}
		})
		if changed {
			f.current.Store(f.buildPlans())
		}
	}

	return nil
}

// waitForEndOffsets calls listEndOffsets until it succeeds or ctx ends.
func (f *Follower) waitForEndOffsets(ctx context.Context, admin *kadm.Client) map[int32]int64 {
	for attempt := 0; ; attempt++ {
		offsets, err := f.listEndOffsets(ctx, admin)
		if err == nil || ctx.Err() != nil {
			return offsets
		}

		f.notReady.Store(new(err.Error()))
		const (
			firstDelay = 100 * time.Millisecond
			maxDelay   = 5 * time.Second
		)
		_ = backoff.Wait(ctx, firstDelay, maxDelay, attempt) // the next attempt checks ctx
	}
}

// listEndOffsets returns the committed end offsets of all partitions that are not empty.
func (f *Follower) listEndOffsets(ctx context.Context, admin *kadm.Client) (map[int32]int64, error) {
	starts, ends, err := partitionlog.Bounds(ctx, admin, f.topic)
	if err != nil {
		return nil, err
	}

	out := map[int32]int64{}
	ends.Each(func(o kadm.ListedOffset) {
		if start, ok := starts.Lookup(f.topic, o.Partition); ok && start.Offset < o.Offset {
			out[o.Partition] = o.Offset
		}
	})
	return out, nil
}

// outcomeRecorded is an event that may be frequent and does not affect assignments.
const outcomeRecorded = "cqrsflow.experiment.v1.OutcomeRecorded"

// apply applies a record, and reports whether assignments may have changed.
func (f *Follower) apply(r *kgo.Record) bool {
	if r.Attrs.IsControl() {
		return false
	}

	var envelope event.Envelope
	if err := record.ParseEvent(r, f.cfg.Experiment.Name, &f.names, &envelope); err != nil {
		f.cfg.Logger.Warn("record skipped: cqrsflow did not write it", "topic", f.topic, "error", err)
		return false
	}

	folded := f.streams[envelope.Stream]
	if folded == nil {
		folded = &stream{Snapshot: f.cfg.Experiment.EmptySnapshot()}
		f.streams[envelope.Stream] = folded
	}

	if folded.broken || envelope.Version <= folded.Version {
		return false
	}

	next, err := f.cfg.Experiment.Extend(folded.Snapshot, &envelope)
	if err != nil {
		folded.broken = true
		f.cfg.Logger.Error("an event of an experiment cannot be applied; the experiment counts as stopped until the "+
			"process is restarted", "experiment", string(envelope.Stream), "error", err)
		return true
	}

	folded.Snapshot = next
	return envelope.Type != outcomeRecorded
}

// buildPlans converts the folded states of all experiments into the form that is needed to assign variants.
func (f *Follower) buildPlans() *plans {
	result := &plans{all: map[event.StreamID]*entry{}, running: map[string][]*entry{}}
	for id, folded := range f.streams {
		exp, err := f.newEntry(id, folded)
		if err != nil {
			f.cfg.Logger.Error("an experiment is ignored, because its plan cannot be used",
				"experiment", string(id), "error", err)
			continue
		}

		result.all[id] = exp
		if exp.isRunning() {
			result.running[exp.state.Plan.Aggregate] = append(result.running[exp.state.Plan.Aggregate], exp)
		}
	}

	for _, all := range result.running {
		slices.SortFunc(all, compareByStart)
	}

	return result
}
