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
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Processor owns partitions of the commands topics, together with the other members of its group, and decides the
// commands. Create it with NewProcessor, and call Run once.
type Processor struct {
	cfg     Config
	types   map[string]*aggregates.Type // by commands topic
	admin   *kgo.Client
	stores  *store.Pool
	budget  budget
	workers []*worker
	// rebuilding limits how many stores are rebuilt at the same time.
	rebuilding chan struct{}

	mu struct {
		sync.Mutex
		// ids are the recorded topic IDs, or the first ones that were seen.
		ids map[string][16]byte
	}
}

// NewProcessor checks the configuration. It does not connect. Errors wrap event.ErrConfig.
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
		stores:     store.NewPool(cfg.StoreCacheBytes, cfg.limits().window, cfg.Logger),
		rebuilding: make(chan struct{}, 3),
	}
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
// nil. A worker that fails begins a new session, and reads from the log whatever it did not commit or cannot know.
func (p *Processor) Run(ctx context.Context) error {
	defer p.stores.Close()
	defer p.admin.Close()
	var wg sync.WaitGroup
	for _, w := range p.workers {
		wg.Go(func() { w.run(ctx) })
	}

	wg.Wait()
	return nil
}

// Partition is the state of an owned partition, for readiness checks and operators.
type Partition struct {
	Aggregate string
	Number    int32
	// State is "restoring", "serving" or "stopped". Err is why it stopped, or why restoring has to be retried. A
	// partition with a command that the aggregate does not finish deciding is listed a second time, as "stuck".
	State string
	Err   error
}

// Status returns the partitions that this process owns. joined is false until the group has assigned each worker its
// share, which may be empty. why is the reason that keeps a worker out of the group, if it is known.
func (p *Processor) Status() (parts []Partition, joined bool, why error) {
	joined = true
	for _, w := range p.workers {
		ps, ok, out := w.status()
		parts, joined = append(parts, ps...), joined && ok
		if out != nil {
			why = out
		}

		if r := w.stuck.Load(); r != nil && r == w.deciding.Load() {
			parts = append(parts, Partition{
				Aggregate: p.types[r.Topic].Name, Number: r.Partition, State: "stuck",
				Err: fmt.Errorf("deciding %s for the stream %s does not end; %s", typeOf(r), r.Key, w.rejectHint(r)),
			})
		}
	}

	return parts, joined, why
}

// acquire opens the local store of a partition.
func (p *Processor) acquire(ctx context.Context, t *aggregates.Type, number int32) (*partition, func() error, error) {
	first := p.firstStore(t, number)
	dir, lock, err := lockStore(ctx, first)
	if err != nil {
		return nil, nil, fmt.Errorf("the local store of %s/%d: %w", t.Name, number, err)
	}

	s, err := p.stores.Open(dir)
	if err != nil && !slices.ContainsFunc(resourceErrors, func(why error) bool { return errors.Is(err, why) }) {
		// Whatever is wrong with the store, the log has everything. Keep the store for an investigation.
		aside := dir + ".damaged-" + strconv.FormatInt(time.Now().Unix(), 10)
		p.cfg.Logger.Error("the local store cannot be opened: setting it aside and rebuilding it from the log",
			"dir", dir, "aside", aside, "error", err)
		if err = os.Rename(dir, aside); err == nil {
			s, err = p.stores.Open(dir)
		}
	}

	if err != nil {
		_ = lock.Release()
		return nil, nil, err
	}

	part := &partition{
		typ:    t,
		topics: topology.TopicsOf(p.cfg.Prefix, t.Name),
		number: number,
		limits: p.cfg.limits(),
		store:  s,
		dir:    dir,
		cache:  newCache(&p.budget),
	}
	return part, func() error {
		err := part.close()
		if part.supersedes { // a spare store that is half built would replace a whole one
			err = errors.Join(err, promote(first, dir))
		}

		return errors.Join(err, lock.Release())
	}, nil
}

// resourceErrors are errors that do not mean that a store is damaged: permissions are missing, the disk is full, or too
// many files are open.
var resourceErrors = []error{fs.ErrPermission, syscall.ENOSPC, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM}

// topicInfo has the properties of an aggregate type's topics that a partition must agree with.
type topicInfo struct {
	// count is the number of partitions of each topic.
	count int32
	// ids are the current topic IDs, recorded those that they should be.
	ids, recorded map[string][16]byte
}

// clusterLookup are what the restores of an assignment ask the brokers once, and not for each partition.
type clusterLookup struct {
	done       chan struct{} // closed when the rest is set
	recoveries topology.Recoveries
	err        error
	topics     map[string]topicLookup // by commands topic
}

type topicLookup struct {
	topicInfo
	err error
}

// startLookup begins to ask about the aggregate types with these commands topics.
func (p *Processor) startLookup(ctx context.Context, topics ...string) *clusterLookup {
	a := &clusterLookup{done: make(chan struct{}), topics: map[string]topicLookup{}}
	go func() {
		defer close(a.done)
		a.recoveries, a.err = topology.ReadRecoveries(ctx, p.admin, p.cfg.Kafka, p.cfg.Prefix)
		for _, topic := range topics {
			d, err := p.describe(ctx, p.types[topic])
			a.topics[topic] = topicLookup{d, err}
		}
	}()
	return a
}

// wait returns what a partition's restore needs to know. It waits until ctx ends.
func (a *clusterLookup) wait(ctx context.Context, topic string) (topology.Recoveries, topicInfo, error) {
	select {
	case <-a.done:
	case <-ctx.Done():
		return nil, topicInfo{}, ctx.Err()
	}

	t := a.topics[topic]
	return a.recoveries, t.topicInfo, cmp.Or(a.err, t.err)
}

// describe queries the brokers, not the client's metadata cache.
func (p *Processor) describe(ctx context.Context, t *aggregates.Type) (topicInfo, error) {
	topics := topology.TopicsOf(p.cfg.Prefix, t.Name)
	d := topicInfo{ids: map[string][16]byte{}}
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, name := range topics.All() {
		rt := kmsg.NewMetadataRequestTopic()
		rt.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, rt)
	}

	resp, err := req.RequestWith(ctx, p.admin)
	if err != nil {
		return d, fmt.Errorf("%w: topics of %s: %w", event.ErrUnavailable, t.Name, err)
	}

	for i := range resp.Topics {
		rt := &resp.Topics[i]
		name := *rt.Topic
		err := kerr.ErrorForCode(rt.ErrorCode)
		if err == nil && len(rt.Partitions) == 0 {
			err = kerr.UnknownTopicOrPartition
		}

		if err != nil {
			return d, fmt.Errorf("%w: topic %s: %w; `cqrsflow topology apply` creates missing topics",
				event.ErrUnavailable, name, err)
		}

		if n := int32(len(rt.Partitions)); d.count == 0 {
			d.count = n
		} else if n != d.count {
			return d, fmt.Errorf("%w: topic %s has %d partitions, another of %s has %d: all topics of an aggregate "+
				"type must have the same number",
				event.ErrCorrupt, name, n, t.Name, d.count)
		}

		d.ids[name] = rt.TopicID
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	for _, name := range topics.All() {
		if _, known := p.mu.ids[name]; !known {
			p.mu.ids[name] = d.ids[name]
		}
	}

	d.recorded = maps.Clone(p.mu.ids)
	return d, nil
}
