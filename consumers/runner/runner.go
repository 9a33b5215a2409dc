package runner

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Runner runs one projection. It is a member of the projection's consumer group, with a worker for each partition
// that it is assigned. Create it with New.
type Runner struct {
	cfg     Config
	exact   atomic.Bool
	topics  []string
	origin  map[string]Partition // by topic; Number is not set
	client  *kgo.Client
	kafka   kafka
	commits commits
	// queued is how many bytes the workers hold. freed is signalled when that changes.
	queued atomic.Int64
	freed  chan struct{}
	set    chan struct{} // closed once Run has set the three above: the client joins the group before NewClient returns

	mu struct {
		sync.Mutex
		workers map[key]*worker
		running bool
		joined  bool
		targets map[key]int64 // the log's ends at the start; nil until they are known
		passed  map[key]bool  // partitions that have reached their target
		seeks   []seek
		wake    context.CancelFunc // ends the poll in progress
		trouble string             // the client's last error that concerns none of the workers
	}
}

type key struct {
	topic  string
	number int32
}

func (p Partition) key() key { return key{p.Topic, p.Number} }

type seek struct {
	w      *worker
	offset int64
}

// New returns a Runner for cfg. Errors wrap event.ErrConfig.
func New(cfg Config) (*Runner, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	r := &Runner{cfg: cfg, origin: map[string]Partition{}, set: make(chan struct{}), freed: make(chan struct{}, 1)}
	for name := range cfg.Aggregates {
		topics := topology.TopicsOf(cfg.Prefix, name)
		for _, s := range cfg.Sources {
			topic := topics.Events
			if s == Outcomes {
				topic = topics.Outcomes
			}
			r.topics = append(r.topics, topic)
			r.origin[topic] = Partition{Aggregate: name, Source: s, Topic: topic}
		}
	}
	r.mu.workers = map[key]*worker{}
	r.mu.passed = map[key]bool{}
	return r, nil
}

// Run reads and applies events until ctx ends. It then finishes the current batches, commits, leaves the group and
// returns nil. Otherwise it returns the error that kept it from starting. It must be called only once.
func (r *Runner) Run(ctx context.Context) error {
	r.mu.Lock()
	again := r.mu.running
	r.mu.running = true
	r.mu.Unlock()
	if again {
		return fmt.Errorf("projection %s: Run was called twice", r.cfg.Name)
	}
	runners.Add(1)
	defer runners.Add(-1)
	alive, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	client, err := kafkaclient.New(append(append([]kgo.Opt{}, r.cfg.Client...),
		kgo.WithContext(alive),
		kgo.ConsumerGroup(r.cfg.group()),
		kgo.ConsumeTopics(r.topics...),
		kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // reading starts at the sinks' checkpoints; anything else is an error
		kgo.KeepControlRecords(),                    // so that a checkpoint passes a transaction's marker and lag becomes 0
		kgo.FetchMaxWait(250*time.Millisecond),      // a resumed partition waits for the fetch in flight
		kgo.SessionTimeout(r.cfg.SessionTimeout),
		kgo.HeartbeatInterval(min(time.Second, r.cfg.SessionTimeout/3)),
		kgo.RebalanceTimeout(r.cfg.RebalanceTimeout),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(),
		kgo.AdjustFetchOffsetsFn(r.open),
		kgo.OnPartitionsAssigned(r.assigned),
		kgo.OnPartitionsRevoked(r.revoked),
		kgo.OnPartitionsLost(r.lostPartitions),
	)...)
	if err != nil {
		return fmt.Errorf("%w: projection %s: Kafka client: %w", event.ErrConfig, r.cfg.Name, err)
	}
	r.client = client
	r.kafka = kafka{adm: kadm.NewClient(client)}
	r.commits.client, r.commits.log = client, r.cfg.Logger.With("projection", r.cfg.Name)
	close(r.set)

	background, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.commits.run(background, r.cfg.CommitEvery) })
	wg.Go(func() { r.watchEnds(background) })
	r.poll(ctx)
	cancel()
	wg.Wait()
	r.leave(kill)
	return nil
}

// poll distributes records to the workers until ctx ends.
func (r *Runner) poll(ctx context.Context) {
	for ctx.Err() == nil {
		waiting, cancel := context.WithCancel(ctx)
		r.mu.Lock()
		r.mu.wake = cancel
		if len(r.mu.seeks) > 0 {
			cancel()
		}
		r.mu.Unlock()
		fetches := r.client.PollRecords(waiting, r.awaitMemory(waiting))
		cancel()
		if fetches.IsClientClosed() {
			return
		}
		fetches.EachError(r.fetchFailed)
		fetches.EachPartition(func(tp kgo.FetchTopicPartition) {
			if w := r.worker(key{tp.Topic, tp.Partition}); w != nil {
				w.offer(tp.Records, tp.HighWatermark)
			}
		})
		r.doSeeks()
		r.client.AllowRebalance()
	}
}

func (r *Runner) fetchFailed(topic string, partition int32, err error) {
	if errors.Is(err, context.Canceled) {
		return
	}
	w := r.worker(key{topic, partition})
	var loss *kgo.ErrDataLoss
	switch {
	case w == nil:
		r.mu.Lock()
		r.mu.trouble = err.Error()
		r.mu.Unlock()
		r.cfg.Logger.Log(context.Background(), topology.LevelOf(err), "reading failed", "projection", r.cfg.Name, "topic", topic, "partition", partition, "error", err)
	case errors.As(err, &loss):
		w.halt(r.lost(w.p, err.Error()))
	case errors.Is(err, kerr.OffsetOutOfRange), errors.Is(err, kerr.UnknownTopicID), errors.Is(err, kerr.UnknownTopicOrPartition):
		w.unknown(err)
	case errors.Is(err, kgo.ErrMaxDecompress): // the client reads no further
		w.halt(fmt.Errorf("%w: %w", event.ErrCorrupt, err))
	default:
		w.log.Warn("reading failed", "error", err)
		w.mu.Lock()
		w.mu.status.Reason = err.Error()
		w.mu.Unlock()
	}
}

func (r *Runner) worker(k key) *worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.workers[k]
}

// seek makes the poll loop set the client's offset for a partition that was reopened.
func (r *Runner) seek(w *worker, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.seeks = append(r.mu.seeks, seek{w, offset})
	if r.mu.wake != nil {
		r.mu.wake()
	}
}

// doSeeks is called by the poll loop while rebalances are blocked, as SetOffsets requires.
func (r *Runner) doSeeks() {
	r.mu.Lock()
	seeks := r.mu.seeks
	r.mu.seeks = nil
	r.mu.Unlock()
	for _, s := range seeks {
		if r.worker(s.w.p.key()) != s.w {
			continue
		}
		r.client.SetOffsets(map[string]map[int32]kgo.EpochOffset{s.w.p.Topic: {s.w.p.Number: {Epoch: -1, Offset: s.offset}}})
		s.w.seekDone(s.offset)
	}
}

func (r *Runner) pause(p Partition) {
	r.client.PauseFetchPartitions(map[string][]int32{p.Topic: {p.Number}})
}

func (r *Runner) resume(p Partition) {
	r.client.ResumeFetchPartitions(map[string][]int32{p.Topic: {p.Number}})
}

// leave leaves the group. This revokes all partitions, so the current batches are finished and committed.
func (r *Runner) leave(kill context.CancelFunc) {
	r.mu.Lock()
	for _, w := range r.mu.workers { // during a rebalance, the callback would release them late
		w.release()
	}
	r.mu.Unlock()
	m := txn.Member{Client: r.client, Kill: kill, Kafka: r.cfg.Client, Group: r.cfg.group(), Within: r.cfg.RevokeTimeout}
	if err := m.Leave(); err != nil {
		r.cfg.Logger.Info("leaving the consumer group failed; its other members wait until this one's session times out", "projection", r.cfg.Name, "error", err)
	}
	r.mu.Lock()
	rest := make([]*worker, 0, len(r.mu.workers))
	for _, w := range r.mu.workers {
		rest = append(rest, w)
	}
	r.mu.Unlock()
	r.end(rest, false) // partitions without a callback, because the group was still being joined
}
