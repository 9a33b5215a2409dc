package runner

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Runner runs one projection. It is a member of the projection's consumer group, with a worker for each partition
// that it is assigned. Create it with New.
type Runner struct {
	cfg     Config
	exactCheckpoints   atomic.Bool
	topics  []string
	partitionByTopic  map[string]Partition // by topic; Number is not set
	client  *kgo.Client
	kafka   kafka
	commits commits
	// ownFeed is the feed of partitions that are behind. lane is that of all partitions; nil if each has its own.
	ownFeed   *Feed
	lane  *lane
	lanes sync.WaitGroup
	// assigned counts the workers.
	assigned atomic.Int64
	// queued is how many bytes the workers hold. freed is signalled when that changes.
	queued atomic.Int64
	freed  chan struct{}
	// closed once Run has set client, kafka and commits: the client joins the group before NewClient returns
	initialized chan struct{}

	mu struct {
		sync.Mutex
		workers map[partitionKey]*worker
		running bool
		joined  bool
		targets map[partitionKey]int64 // the log's ends at the start; nil until they are known
		passed  map[partitionKey]bool  // partitions that have reached their target
		trouble string        // the last error of the group's client
	}
}

type partitionKey struct {
	topic  string
	number int32
}

func (p Partition) key() partitionKey { return partitionKey{p.Topic, p.Number} }

// New returns a Runner for cfg. Errors wrap event.ErrConfig.
func New(cfg Config) (*Runner, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	r := &Runner{cfg: cfg, partitionByTopic: map[string]Partition{}, initialized: make(chan struct{}), freed: make(chan struct{}, 1)}
	for name := range cfg.Aggregates {
		topics := topology.TopicsOf(cfg.Prefix, name)
		for _, s := range cfg.Sources {
			topic := topics.Events
			if s == Outcomes {
				topic = topics.Outcomes
			}

			r.topics = append(r.topics, topic)
			r.partitionByTopic[topic] = Partition{Aggregate: name, Source: s, Topic: topic}
		}
	}

	if _, joint := cfg.Sink.(JointSink); joint {
		r.lane = newLane(r)
	}

	fetch := []kgo.Opt{kgo.FetchMaxWait(250 * time.Millisecond)} // a resumed partition waits for the fetch in flight
	if cfg.Ordered {
		fetch = append(fetch, kgo.FetchMaxPartitionBytes(32<<10)) // a little of every partition, not much of one
	}

	r.ownFeed = newFeed(cfg.Client, cfg.Logger.With("projection", cfg.Name), r.awaitMemory, fetch...)
	r.mu.workers = map[partitionKey]*worker{}
	r.mu.passed = map[partitionKey]bool{}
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

	runnerCount.Add(1)
	defer runnerCount.Add(-1)
	alive, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	client, err := kafkaclient.New(append(append([]kgo.Opt{}, r.cfg.Client...),
		kgo.WithContext(alive),
		kgo.ConsumerGroup(r.cfg.group()),
		kgo.ConsumeTopics(r.topics...),
		kgo.Balancers(r.cfg.balancer()),
		kgo.SessionTimeout(r.cfg.SessionTimeout),
		kgo.HeartbeatInterval(min(1500*time.Millisecond, r.cfg.SessionTimeout/3)),
		kgo.RebalanceTimeout(r.cfg.RebalanceTimeout),
		kgo.DisableAutoCommit(),
		// This client only takes part in the group. Feeds read, from the sinks' checkpoints.
		kgo.AdjustFetchOffsetsFn(func(
			context.Context,
			map[string]map[int32]kgo.Offset,
		) (map[string]map[int32]kgo.Offset, error) {
			return nil, nil
		}),
		kgo.OnPartitionsAssigned(r.onAssigned),
		kgo.OnPartitionsRevoked(r.onRemoved(true)),
		kgo.OnPartitionsLost(r.onRemoved(false)),
	)...)
	if err != nil {
		return fmt.Errorf("%w: projection %s: Kafka client: %w", event.ErrConfig, r.cfg.Name, err)
	}

	r.client = client
	r.kafka = kafka{adm: kadm.NewClient(client)}
	r.commits.client, r.commits.log = client, r.cfg.Logger.With("projection", r.cfg.Name)
	close(r.initialized)

	background, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.commits.run(background, r.cfg.CommitInterval) })
	wg.Go(func() { r.watchEnds(background) })
	r.recordGroupErrors(ctx)
	cancel()
	wg.Wait()
	r.leaveGroup(kill)
	return nil
}

// recordGroupErrors records the errors of the group's client until ctx ends. It gets no records.
func (r *Runner) recordGroupErrors(ctx context.Context) {
	for ctx.Err() == nil {
		r.client.PollFetches(ctx).EachError(func(topic string, _ int32, err error) {
			if ctx.Err() != nil {
				return
			}

			r.mu.Lock()
			defer r.mu.Unlock()
			r.mu.trouble = err.Error()
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "reading failed",
				"projection", r.cfg.Name, "topic", topic, "error", err)
		})
	}
}

// leaveGroup leaves the group. This revokes all partitions, so the current batches are finished and committed.
func (r *Runner) leaveGroup(kill context.CancelFunc) {
	for _, w := range r.ownedWorkers() { // during a rebalance, the callback would release them late
		w.release()
	}

	m := txn.Member{
		Client: r.client,
		Kill:   kill,
		Kafka:  r.cfg.Client,
		Group:  r.cfg.group(),
		Within: r.cfg.RevokeTimeout,
	}
	if err := m.Leave(); err != nil {
		r.cfg.Logger.Info(
			"leaving the consumer group failed; its other members wait until this one's session times out",
			"projection", r.cfg.Name, "error", err)
	}

	r.stopWorkers(r.ownedWorkers(), false) // partitions without a callback, because the group was still being joined
	r.lanes.Wait()
	r.ownFeed.awaitClose()
	r.cfg.SharedFeed.awaitClose()
}
