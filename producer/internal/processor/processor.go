package processor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Processor owns partitions of the commands topics, together with the other members of its group, and decides the
// commands. Create it with NewProcessor, and call Run once.
type Processor struct {
	cfg      Config
	types    map[string]*aggregates.Type // by commands topic
	admin    *kgo.Client
	checker  *partitionlog.Checker
	evidence readerEvidence
	stores   *store.Pool
	budget   budget
	backlog  backlog
	workers  []*worker
	// standby follows the partitions of other processes. It is nil without Config.Follow, and while work is suspended.
	standby atomic.Pointer[standby]
	// rebuilding limits how many stores are rebuilt at the same time.
	rebuilding chan struct{}
	// snapshotsRequestedAt is the time of the last call of RequestSnapshots, or nil.
	snapshotsRequestedAt atomic.Pointer[time.Time]
	// diskFull suspends the workers, and diskFilled wakes watchDisk. See disk.go.
	diskFull   lifecycle.Switch
	diskFilled chan struct{}

	mu struct {
		sync.Mutex
		// ids are the recorded topic IDs. For a topic that is not in Config.TopicIDs, it contains the first ID that was
		// read from the brokers.
		ids map[string][16]byte
	}
}

// maxConcurrentRebuilds limits how many stores are rebuilt at the same time, because a rebuild needs much memory.
const maxConcurrentRebuilds = 3

// NewProcessor checks the configuration and returns a Processor. It does not connect. Errors wrap event.ErrConfig.
func NewProcessor(cfg Config) (*Processor, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}

	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w: processor: create the folder for local stores: %w", event.ErrConfig, err)
	}

	admin, err := kafkaclient.New(cfg.Kafka...)
	if err != nil {
		return nil, fmt.Errorf("%w: processor: %w", event.ErrConfig, err)
	}

	p := &Processor{
		cfg:        cfg,
		types:      map[string]*aggregates.Type{},
		admin:      admin,
		checker:    &partitionlog.Checker{Client: admin},
		evidence:   readerEvidence{searched: make(chan struct{})},
		stores:     store.NewPool(cfg.StoreCacheBytes, cfg.limits().window, cfg.Logger),
		rebuilding: make(chan struct{}, maxConcurrentRebuilds),
		diskFilled: make(chan struct{}, 1),
	}
	p.stores.OnDiskFull = p.onDiskFull
	p.backlog.loggedAt = map[topicPartition]time.Time{}
	p.budget.bytes = int64(cfg.CacheBytes)
	p.mu.ids = maps.Clone(cfg.TopicIDs)
	if p.mu.ids == nil {
		p.mu.ids = map[string][16]byte{}
	}

	for _, t := range cfg.Types {
		p.types[topology.TopicsOf(cfg.Prefix, t.Name).Commands] = t
	}

	for i := range cfg.Workers {
		p.workers = append(p.workers, newWorker(p, i))
	}

	return p, nil
}

// Run decides commands until the context ends. Then it finishes the current transactions, leaves the group and returns
// nil. A worker that fails begins a new session, and reads from the log which of its transactions were committed.
func (p *Processor) Run(ctx context.Context) error {
	defer p.stores.Close()
	defer p.admin.Close()
	var wg sync.WaitGroup
	wg.Go(func() { p.workUnlessSuspended(ctx) })
	wg.Go(func() { p.watchReaders(ctx) })
	wg.Go(func() { p.watchDisk(ctx) })
	wg.Go(func() { p.watchBacklog(ctx) })
	if slices.ContainsFunc(p.cfg.Types, func(t *aggregates.Type) bool { return t.Personal }) {
		wg.Go(func() { p.sweepStores(ctx) })
	}

	wg.Wait()
	return nil
}

// workUnlessSuspended calls work until ctx ends, but not while the process is isolated or its disk is full.
func (p *Processor) workUnlessSuspended(ctx context.Context) {
	for _, w := range p.workers {
		closeMarker := w.openCrashMarker()
		defer closeMarker()
	}

	_ = p.cfg.Isolated.Run(ctx, func(ctx context.Context) error { // no function here returns an error
		return p.diskFull.Run(ctx, func(ctx context.Context) error {
			p.work(ctx)
			return nil
		})
	})
}

// work runs the workers and the followers until ctx ends. All stores are closed when it returns.
func (p *Processor) work(ctx context.Context) {
	for _, w := range p.workers {
		w.setJoinError(nil) // the worker may have been in the group before a suspension
	}

	if p.cfg.Follow {
		followers := newStandby(p)
		p.standby.Store(followers)
		defer p.standby.Store(nil)
		defer followers.close()
		if followers.start(ctx) != nil {
			return
		}
	}

	// Without the experiments, the default variant would decide for streams that have another variant.
	if p.cfg.Experiments != nil {
		select {
		case <-p.cfg.Experiments.Loaded():
		case <-ctx.Done():
			return
		}
	}

	var working sync.WaitGroup
	for _, w := range p.workers {
		working.Go(func() { w.run(ctx) })
	}

	working.Wait()
}

// Partition is the state of an owned partition, for readiness checks and operators.
type Partition struct {
	Aggregate string
	Number    int32
	// State is "restoring", "serving" or "stopped". Err is the reason why the partition stopped, or why the restore has
	// to be retried. If the aggregate does not finish deciding a command, the partition is listed a second time, with
	// the state "stuck".
	State string
	Err   error
}

// Status returns the partitions that this process owns. joined is false until the group has given each worker its
// assignment, which may be empty. joinErr is the error that keeps a worker out of the group, if it is known.
func (p *Processor) Status() (parts []Partition, joined bool, joinErr error) {
	joined = true
	for _, w := range p.workers {
		workerParts, workerJoined, workerErr := w.status()
		parts = append(parts, workerParts...)
		joined = joined && workerJoined
		if workerErr != nil {
			joinErr = workerErr
		}

		if r := w.stuck.Load(); r != nil && r == w.deciding.Load() {
			parts = append(parts, Partition{
				Aggregate: p.types[r.Topic].Name,
				Number:    r.Partition,
				State:     "stuck",
				Err: fmt.Errorf("deciding %s for the stream %s does not end; %s",
					typeOf(r), r.Key, w.rejectHint(r)),
			})
		}
	}

	if reason := cmp.Or(p.diskFull.Reason(), p.cfg.Isolated.Reason()); reason != nil {
		return parts, false, reason
	}

	return parts, joined, joinErr
}

// acquire locks and opens the local store of a partition. The returned function closes and unlocks the store.
func (p *Processor) acquire(ctx context.Context, typ *aggregates.Type, number int32) (*partition, func() error, error) {
	first := p.firstStore(typ, number)
	dir, lock, err := lockStore(ctx, first)
	if err != nil {
		return nil, nil, fmt.Errorf("the local store of %s/%d: %w", typ.Name, number, err)
	}

	localStore, err := p.stores.Open(dir)
	if err != nil && !isResourceError(err) {
		localStore, err = p.replaceDamagedStore(dir, err)
	}

	if err != nil {
		_ = lock.Release()
		return nil, nil, err
	}

	part := &partition{
		typ:    typ,
		topics: topology.TopicsOf(p.cfg.Prefix, typ.Name),
		number: number,
		limits: p.cfg.limits(),
		store:  localStore,
		dir:    dir,
		cache:  newCache(&p.budget),

		defaultVariants: defaultVariantsOf(typ),
	}
	release := func() error {
		err := part.close()
		// A spare store becomes the first store (see handover.go) only if it has caught up with the log. A half-built
		// store must not replace a complete one.
		if part.spareCaughtUp {
			err = errors.Join(err, promote(first, dir))
		}

		return errors.Join(err, lock.Release())
	}
	return part, release, nil
}

// replaceDamagedStore renames a store that cannot be opened, and opens an empty store in its place. No data is lost,
// because the log contains everything. The damaged store is kept for an investigation (but see sweep.go).
func (p *Processor) replaceDamagedStore(dir string, openErr error) (*store.Store, error) {
	movedTo := dir + ".damaged-" + strconv.FormatInt(time.Now().Unix(), 10)
	p.cfg.Logger.Error("the local store cannot be opened: moving it aside and rebuilding it from the log",
		"dir", dir, "aside", movedTo, "error", openErr)
	if err := os.Rename(dir, movedTo); err != nil {
		return nil, err
	}

	return p.stores.Open(dir)
}

// isResourceError reports whether err is one of resourceErrors.
func isResourceError(err error) bool {
	return slices.ContainsFunc(resourceErrors, func(target error) bool { return errors.Is(err, target) })
}

// resourceErrors are errors that do not mean that a store is damaged: permissions are missing, the disk is full, or too
// many files are open.
var resourceErrors = []error{
	fs.ErrPermission, syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
}

// topicInfo contains the properties of an aggregate type's topics that a partition must agree with.
type topicInfo struct {
	// count is the number of partitions of each topic.
	count int32
	// ids are the current topic IDs, and recorded are the expected IDs.
	ids, recorded map[string][16]byte
}

// clusterLookup holds the cluster metadata that the restores of one assignment share, so that the metadata is not
// requested once for each partition.
type clusterLookup struct {
	done       chan struct{} // closed when the other fields are set
	recoveries topology.Recoveries
	err        error
	topics     map[string]topicLookup // by commands topic
}

// topicLookup is the result of the lookup for one aggregate type.
type topicLookup struct {
	topicInfo
	err error
}

// startLookup requests, in the background, the metadata of the aggregate types with these commands topics.
func (p *Processor) startLookup(ctx context.Context, topics ...string) *clusterLookup {
	lookup := &clusterLookup{done: make(chan struct{}), topics: map[string]topicLookup{}}
	go func() {
		defer close(lookup.done)
		lookup.recoveries, lookup.err = topology.ReadRecoveries(ctx, p.admin, p.cfg.Prefix)
		for _, topic := range topics {
			info, err := p.describe(ctx, p.types[topic])
			lookup.topics[topic] = topicLookup{info, err}
		}
	}()
	return lookup
}

// wait blocks until the lookup is done or ctx ends, and returns the metadata for the partitions of a commands topic.
func (l *clusterLookup) wait(ctx context.Context, topic string) (topology.Recoveries, topicInfo, error) {
	select {
	case <-l.done:
	case <-ctx.Done():
		return nil, topicInfo{}, ctx.Err()
	}

	result := l.topics[topic]
	if l.err != nil {
		return l.recoveries, result.topicInfo, l.err
	}

	return l.recoveries, result.topicInfo, result.err
}

// describe returns the topicInfo of an aggregate type. It queries the brokers, not the client's metadata cache.
func (p *Processor) describe(ctx context.Context, typ *aggregates.Type) (topicInfo, error) {
	topics := topology.TopicsOf(p.cfg.Prefix, typ.Name)
	info := topicInfo{ids: map[string][16]byte{}}
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, name := range topics.All() {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = new(name)
		req.Topics = append(req.Topics, topic)
	}

	resp, err := req.RequestWith(ctx, p.admin)
	if err != nil {
		return info, fmt.Errorf("%w: topics of %s: %w", event.ErrUnavailable, typ.Name, err)
	}

	for i := range resp.Topics {
		topic := &resp.Topics[i]
		name := *topic.Topic
		err := kerr.ErrorForCode(topic.ErrorCode)
		if err == nil && len(topic.Partitions) == 0 {
			err = kerr.UnknownTopicOrPartition
		}

		if err != nil {
			return info, fmt.Errorf("%w: topic %s: %w; `cqrsflow topology apply` creates missing topics",
				event.ErrUnavailable, name, err)
		}

		partitionCount := int32(len(topic.Partitions))
		if info.count == 0 {
			info.count = partitionCount
		} else if partitionCount != info.count {
			return info, fmt.Errorf("%w: topic %s has %d partitions, another of %s has %d: all topics of an aggregate "+
				"type must have the same number",
				event.ErrCorrupt, name, partitionCount, typ.Name, info.count)
		}

		info.ids[name] = topic.TopicID
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range topics.All() {
		if _, known := p.mu.ids[name]; !known {
			p.mu.ids[name] = info.ids[name]
		}
	}

	info.recorded = maps.Clone(p.mu.ids)
	return info, nil
}
