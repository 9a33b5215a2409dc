// Package assignments assigns variants to commands. It follows the events of experiments from the beginning, and
// keeps the running ones in memory. An assignment is a function of the plans and the unit, so it is the same in every
// process and after every restart. Until a process has read that an experiment was started or stopped, it continues
// to assign as before.
package assignments

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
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
	// Tried are the aggregate types whose variants can be tried, by name. They provide the default variants, and a
	// running plan with a variant that is not registered is logged.
	Tried map[string]*aggregates.Type
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Follower follows the experiments and assigns variants, as long as Run is running. Create it with New. It is safe
// for concurrent use.
type Follower struct {
	cfg   Config
	topic string
	// known has the current experiments. It is replaced, never modified.
	known atomic.Pointer[plans]
	mu    struct {
		sync.Mutex
		ready bool
		why   string
	}

	// The fields below are used only by Run.
	streams map[event.StreamID]*followed
	names   record.Names
}

// followed is the state of an experiment. If one of its events could not be applied, it is broken and counts as
// stopped.
type followed struct {
	aggregates.Snapshot
	broken bool
}

// New returns a Follower for cfg. It does not connect to the brokers. Errors wrap event.ErrConfig.
func New(cfg Config) (*Follower, error) {
	if len(cfg.Kafka) == 0 || cfg.Experiment == nil {
		return nil, fmt.Errorf("%w: assignments: Kafka and Experiment are required", event.ErrConfig)
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}

	f := &Follower{
		cfg:     cfg,
		topic:   topology.TopicsOf(cfg.Prefix, cfg.Experiment.Name).Events,
		streams: map[event.StreamID]*followed{},
	}
	f.known.Store(&plans{})
	f.say(false, "experiments have not been read yet")
	return f, nil
}

// Ready reports whether all experiments that existed at the start have been read. If not, it also returns the reason.
// Once ready, a Follower stays ready: if it cannot reach Kafka, it continues with the experiments that it has.
func (f *Follower) Ready() (ready bool, why string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.ready, f.mu.why
}

func (f *Follower) say(ready bool, why string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.ready, f.mu.why = ready, why
}

// Run follows the events until ctx ends, and then returns nil.
func (f *Follower) Run(ctx context.Context) error {
	cl, err := kafkaclient.NewReader(f.cfg.Kafka,
		kgo.ConsumeTopics(f.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.KeepControlRecords(), // the last record is a marker
	)
	if err != nil {
		return fmt.Errorf("%w: assignments: Kafka client: %w", event.ErrConfig, err)
	}
	defer cl.Close()
	var left map[int32]int64
	for attempt := 0; ; attempt++ {
		if left, err = f.ends(ctx, kadm.NewClient(cl.Client)); err == nil || ctx.Err() != nil {
			break
		}

		f.say(false, err.Error())
		_ = backoff.Wait(ctx, 100*time.Millisecond, 5*time.Second, attempt) // the loop sees the end of ctx
	}

	for ctx.Err() == nil {
		if len(left) == 0 {
			if ready, _ := f.Ready(); !ready {
				f.say(true, "")
			}
		}

		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil || fetches.IsClientClosed() {
			break
		}

		fetches.EachError(func(_ string, p int32, err error) {
			f.cfg.Logger.Warn("the events of experiments cannot be read; the known plans stay in use until they can",
				"topic", f.topic, "partition", p, "error", err)
		})
		changed := false
		fetches.EachRecord(func(r *kgo.Record) {
			changed = f.apply(r) || changed
			if end, ok := left[r.Partition]; ok && r.Offset+1 >= end {
				delete(left, r.Partition)
			}
		})
		if changed {
			f.known.Store(f.learn())
		}
	}

	return nil
}

// ends returns the committed end offsets of all partitions that are not empty.
func (f *Follower) ends(ctx context.Context, admin *kadm.Client) (map[int32]int64, error) {
	starts, err := admin.ListStartOffsets(ctx, f.topic)
	var ends kadm.ListedOffsets
	if err == nil {
		ends, err = admin.ListCommittedOffsets(ctx, f.topic)
	}
	if err == nil {
		err = errors.Join(starts.Error(), ends.Error())
	}
	if err != nil {
		return nil, fmt.Errorf("%w: offsets of %s: %w", event.ErrUnavailable, f.topic, err)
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

	var e event.Envelope
	if err := record.ParseEvent(r, f.cfg.Experiment.Name, &f.names, &e); err != nil {
		f.cfg.Logger.Warn("record skipped: cqrsflow did not write it", "topic", f.topic, "error", err)
		return false
	}

	s := f.streams[e.Stream]
	if s == nil {
		s = &followed{Snapshot: f.cfg.Experiment.EmptySnapshot()}
		f.streams[e.Stream] = s
	}

	if s.broken || e.Version <= s.Version {
		return false
	}

	next, err := f.cfg.Experiment.Extend(s.Snapshot, &e)
	if err != nil {
		s.broken = true
		f.cfg.Logger.Error("an event of an experiment cannot be applied; the experiment counts as stopped until the "+
			"process is restarted", "experiment", string(e.Stream), "error", err)
		return true
	}

	s.Snapshot = next
	return e.Type != outcomeRecorded
}

// learn returns the experiments in the form that assigning uses.
func (f *Follower) learn() *plans {
	k := &plans{all: map[event.StreamID]*one{}, running: map[string][]*one{}}
	for id, s := range f.streams {
		o, err := f.one(id, s)
		if err != nil {
			f.cfg.Logger.Error("an experiment is ignored, because its plan cannot be used",
				"experiment", string(id), "error", err)
			continue
		}

		k.all[id] = o
		if o.runs() {
			k.running[o.state.Plan.Aggregate] = append(k.running[o.state.Plan.Aggregate], o)
		}
	}

	for _, all := range k.running {
		slices.SortFunc(all, before)
	}

	return k
}
