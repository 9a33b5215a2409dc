package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Runner runs one projection. It is a member of the projection's consumer group, with a worker for each partition
// that it is assigned. Create it with New.
type Runner struct {
	cfg Config
	// exactCheckpoints is set by SetExactCheckpoints.
	exactCheckpoints atomic.Bool
	// topics are the names of the topics to read.
	topics []string
	// partitionByTopic contains a template for the partitions of each topic. Number is not set.
	partitionByTopic map[string]readmodel.Partition
	// client is the member of the consumer group. It does not fetch records.
	client  *kgo.Client
	kafka   kafka
	commits commits

	// ownFeed is the private feed for partitions that are behind.
	ownFeed *Feed
	// lane is the lane of all partitions. It is nil if each partition has a separate lane.
	lane *lane
	// lanes waits for the goroutines of all lanes.
	lanes sync.WaitGroup
	// assigned counts the workers.
	assigned atomic.Int64
	// queued is how many bytes the workers hold. freed is signalled when that number changes.
	queued atomic.Int64
	freed  chan struct{}
	// initialized is closed once Run has set client, kafka and commits. The group's callbacks wait for it, because the
	// client joins the group before its constructor returns.
	initialized chan struct{}

	mu struct {
		sync.Mutex
		workers       map[partitionKey]*worker
		running       bool                   // whether Run has been called
		joined        bool                   // whether the consumer group has been joined
		targets       map[partitionKey]int64 // the log's ends at the start; nil until they are known
		reachedTarget map[partitionKey]bool  // partitions that have reached their target
		groupError    string                 // the last error of the group's client
	}
}

const (
	// ownFeedMaxWait is how long a fetch of the private feed waits for new records. It is short, because a resumed
	// partition must wait until the current fetch returns.
	ownFeedMaxWait = 250 * time.Millisecond
	// maxHeartbeatInterval is the longest time between two heartbeats to the consumer group.
	maxHeartbeatInterval = 1500 * time.Millisecond
)

// partitionKey identifies a partition in maps.
type partitionKey struct {
	topic  string
	number int32
}

func keyOf(p readmodel.Partition) partitionKey { return partitionKey{p.Topic, p.Number} }

// New returns a Runner for cfg. Errors wrap event.ErrConfig.
func New(cfg Config) (*Runner, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	r := &Runner{
		cfg:              cfg,
		partitionByTopic: cfg.partitionsByTopic(),
		initialized:      make(chan struct{}),
		freed:            make(chan struct{}, 1),
	}
	r.topics = slices.Sorted(maps.Keys(r.partitionByTopic))

	if _, isJoint := cfg.Sink.(JointSink); isJoint {
		r.lane = newLane(r)
	}

	log := cfg.Logger.With("consumer", cfg.Name)
	r.ownFeed = newFeed(cfg.Client, log, r.awaitMemory, kgo.FetchMaxWait(ownFeedMaxWait))
	r.ownFeed.isOrdered = cfg.Ordered
	r.mu.workers = map[partitionKey]*worker{}
	r.mu.reachedTarget = map[partitionKey]bool{}
	return r, nil
}

// Run reads and applies events until ctx ends. It then finishes the current batches, commits, leaves the group and
// returns nil. Run returns an error only if it fails to start. It must be called only once.
func (r *Runner) Run(ctx context.Context) error {
	r.mu.Lock()
	alreadyRunning := r.mu.running
	r.mu.running = true
	r.mu.Unlock()
	if alreadyRunning {
		return fmt.Errorf("projection %s: Run was called twice", r.cfg.Name)
	}

	runnerCount.Add(1)
	defer runnerCount.Add(-1)
	clientCtx, cancelClient := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelClient()

	client, err := kafkaclient.New(r.groupOptions(clientCtx)...)
	if err != nil {
		return fmt.Errorf("%w: projection %s: Kafka client: %w", event.ErrConfig, r.cfg.Name, err)
	}

	r.client = client
	r.kafka = kafka{adm: kadm.NewClient(client)}
	r.commits.client = client
	r.commits.log = r.cfg.Logger.With("consumer", r.cfg.Name)
	close(r.initialized)

	background, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { r.commits.run(background, r.cfg.CommitInterval) })
	wg.Go(func() { r.watchEnds(background) })
	r.recordGroupErrors(ctx)
	cancel()
	wg.Wait()
	r.leaveGroup(cancelClient)
	return nil
}

// groupOptions returns the options of the client that is the member of the consumer group.
func (r *Runner) groupOptions(ctx context.Context) []kgo.Opt {
	options := append([]kgo.Opt{}, r.cfg.Client...)
	return append(options,
		kgo.WithContext(ctx),
		kgo.ConsumerGroup(r.cfg.group()),
		kgo.ConsumeTopics(r.topics...),
		kgo.Balancers(r.cfg.balancer()),
		kgo.SessionTimeout(r.cfg.SessionTimeout),
		kgo.HeartbeatInterval(min(maxHeartbeatInterval, r.cfg.SessionTimeout/3)),
		kgo.RebalanceTimeout(r.cfg.RebalanceTimeout),
		kgo.DisableAutoCommit(),
		kgo.AdjustFetchOffsetsFn(fetchNothing),
		kgo.OnPartitionsAssigned(r.onAssigned),
		kgo.OnPartitionsRevoked(r.onRemoved(removeGracefully)),
		kgo.OnPartitionsLost(r.onRemoved(removeImmediately)),
	)
}

// fetchNothing keeps the group's client from fetching records. Feeds read the records, from the sinks' checkpoints.
func fetchNothing(context.Context, map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	return nil, nil
}

// recordGroupErrors records the errors of the group's client until ctx ends. The client receives no records.
func (r *Runner) recordGroupErrors(ctx context.Context) {
	for ctx.Err() == nil {
		r.client.PollFetches(ctx).EachError(func(topic string, _ int32, err error) {
			if ctx.Err() != nil {
				return
			}

			r.mu.Lock()
			defer r.mu.Unlock()
			r.mu.groupError = err.Error()
			r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "reading failed",
				"consumer", r.cfg.Name, "topic", topic, "error", err)
		})
	}
}

// leaveGroup leaves the group. This revokes all partitions, so the current batches are finished and committed.
func (r *Runner) leaveGroup(cancelClient context.CancelFunc) {
	for _, w := range r.ownedWorkers() { // during a rebalance, the callback would release them late
		w.release()
	}

	member := txn.Member{
		Client:  r.client,
		Kill:    cancelClient,
		Kafka:   r.cfg.Client,
		Group:   r.cfg.group(),
		Timeout: r.cfg.RevokeTimeout,
	}
	if err := member.Leave(); err != nil {
		r.cfg.Logger.Info(
			"leaving the consumer group failed; its other members wait until this one's session times out",
			"consumer", r.cfg.Name, "error", err)
	}

	// There is no callback for partitions that were assigned while the group was still being joined.
	r.stopWorkers(r.ownedWorkers(), removeImmediately)
	r.lanes.Wait()
	r.ownFeed.awaitClose()
	r.cfg.SharedFeed.awaitClose()
}
