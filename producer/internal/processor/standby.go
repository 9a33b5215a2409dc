package processor

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
)

// With Config.Follow, a process has a store of every partition. A follower (follower.go) keeps each store up to date,
// and lends it to a worker while that worker owns the partition. The workers join the group only when all stores are
// warm, which means that they have nearly caught up with the log. So whichever member gets a partition, it has to read
// only the events of the last seconds (ADR 2). If no other process decides commands, the workers join earlier.

const (
	// observeTimeout limits the requests of one observation.
	observeTimeout = 10 * time.Second
	// lookupLifetime is how long followers use the same topic IDs and recoveries. A worker always reads them again.
	lookupLifetime = 30 * time.Second
	// joinCheckInterval is how often a process that warms up checks whether it should join the group.
	joinCheckInterval = 250 * time.Millisecond
)

// standby runs the followers of a process. It is safe for concurrent use.
type standby struct {
	p *Processor
	// updating limits how many followers update their stores at the same time, because that takes memory.
	updating *semaphore.Weighted
	running  sync.WaitGroup
	// hasAllFollowers is set once every partition has a follower. hasWarmedUp is set once all were warm together.
	hasAllFollowers, hasWarmedUp atomic.Bool

	// Only the observing goroutine uses these fields.
	lookup        *clusterLookup
	lookupExpires time.Time
	started       map[*follower]bool

	mu        sync.Mutex
	followers map[topicPartition]*follower
}

func newStandby(p *Processor) *standby {
	return &standby{
		p:         p,
		updating:  semaphore.NewWeighted(maxConcurrentRebuilds),
		started:   map[*follower]bool{},
		followers: map[topicPartition]*follower{},
	}
}

// start begins to follow all partitions until ctx ends, and returns when the workers should join the group. The only
// error is that of ctx.
func (s *standby) start(ctx context.Context) error {
	if !s.isAlone(ctx) {
		s.running.Go(func() { s.follow(ctx) })
		return s.awaitWarmUp(ctx)
	}

	// Commands are waiting, so the restores of the workers come first.
	s.running.Go(func() {
		for backoff.Sleep(ctx, joinCheckInterval) == nil {
			if _, joined, _ := s.p.Status(); joined {
				s.follow(ctx)
				return
			}
		}
	})
	return nil
}

// follow observes the log once in each interval, until ctx ends.
func (s *standby) follow(ctx context.Context) {
	for {
		// A process that owns all partitions needs no requests.
		if !s.hasAllFollowers.Load() || len(s.stores()) > 0 {
			s.distributeCuts(ctx)
		}

		if backoff.Sleep(ctx, s.p.cfg.FollowInterval) != nil {
			return
		}
	}
}

// close closes all stores. The context of start must have ended, and the workers must have returned.
func (s *standby) close() {
	s.running.Wait()
	var closing sync.WaitGroup
	for _, f := range s.all() {
		closing.Go(f.closeStore)
	}

	closing.Wait()
}

// followerOf returns the follower of a partition, and creates it if necessary.
func (s *standby) followerOf(tp topicPartition) *follower {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.followers[tp] == nil {
		s.followers[tp] = newFollower(s.p, tp, s.updating)
	}

	return s.followers[tp]
}

func (s *standby) all() []*follower {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.followers))
}

// distributeCuts observes the log, and passes each follower its next cut. It starts the followers that do not run yet.
func (s *standby) distributeCuts(ctx context.Context) {
	requestCtx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	if time.Now().After(s.lookupExpires) {
		s.lookup = s.p.startLookup(requestCtx, slices.Collect(maps.Keys(s.p.types))...)
		s.lookupExpires = time.Now().Add(lookupLifetime)
		<-s.lookup.done
	}

	observed := s.p.observe(requestCtx)
	isComplete := true
	for topic, typ := range s.p.types {
		recoveries, info, err := s.lookup.wait(ctx, topic)
		if err != nil {
			isComplete = false
			s.onLookupError(ctx, topic, err)
			continue
		}

		for number := range info.count {
			f := s.followerOf(topicPartition{topic, number})
			if !s.started[f] {
				s.started[f] = true
				s.running.Go(func() { f.run(ctx) })
			}

			next, err := observed.cutOf(f.topics, number)
			if err != nil {
				f.onObservationError(err)
				continue
			}

			next.info = info
			next.eventsID = info.ids[f.topics.Events]
			next.recovery = recoveries.Of(typ.Name, number)
			f.onCut(next)
		}
	}

	if isComplete {
		s.hasAllFollowers.Store(true)
	}
}

// onLookupError reports that the log with a commands topic cannot be followed, and lets the next observation retry.
func (s *standby) onLookupError(ctx context.Context, topic string, err error) {
	s.lookupExpires = time.Time{}
	if !s.hasAllFollowers.Load() && ctx.Err() == nil { // later, the followers report the error
		s.p.cfg.Logger.Warn("cannot follow a log; trying again", "topic", topic, "error", err)
	}

	for _, f := range s.all() {
		if f.topics.Commands == topic {
			f.onObservationError(err)
		}
	}
}

// awaitWarmUp waits until the stores are warm, or until the group has been empty for a session timeout. After a shorter
// time, the only owner may just be restarting, and would serve the partitions much sooner than this process.
func (s *standby) awaitWarmUp(ctx context.Context) error {
	log := s.p.cfg.Logger
	log.Info("warming up the local stores; other processes decide the commands meanwhile",
		"instance", s.p.cfg.Instance)
	began := time.Now()
	ownerSeenAt := began
	for backoff.Sleep(ctx, joinCheckInterval) == nil {
		if !s.isWarmingUp() {
			log.Info("the warm-up has ended; joining the group", "took", time.Since(began).Round(time.Millisecond))
			return nil
		}

		if !s.isAlone(ctx) {
			ownerSeenAt = time.Now()
		} else if time.Since(ownerSeenAt) >= s.p.cfg.SessionTimeout {
			log.Warn("no other process decides commands: joining the group before the local stores are warm")
			return nil
		}
	}

	return ctx.Err()
}

// isAlone reports whether the group is known to have no member of another process. A member with this process's name
// belongs to a predecessor that has died.
func (s *standby) isAlone(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, observeTimeout)
	defer cancel()
	described, err := kadm.NewClient(s.p.admin).DescribeGroups(ctx, s.p.cfg.group)
	group := described[s.p.cfg.group]
	if err := cmp.Or(err, group.Err); err != nil {
		return errors.Is(err, kerr.GroupIDNotFound)
	}

	return !slices.ContainsFunc(group.Members, func(member kadm.DescribedGroupMember) bool {
		process, _ := deadmembers.Parse(member.ClientID)
		return process.Instance != s.p.cfg.Instance
	})
}

// isWarmingUp implements Processor.IsWarmingUp.
func (s *standby) isWarmingUp() bool {
	if s.hasWarmedUp.Load() {
		return false
	}

	// A worker can return a store that it has not finished restoring.
	owned, _, _ := s.p.Status()
	isRestoring := slices.ContainsFunc(owned, func(p Partition) bool { return p.State == restoring })
	if isRestoring || !s.hasAllFollowers.Load() || slices.ContainsFunc(s.stores(), FollowedStore.delaysJoining) {
		return true
	}

	s.hasWarmedUp.Store(true)
	return false
}

// stores implements Processor.FollowedStores.
func (s *standby) stores() (stores []FollowedStore) {
	for _, f := range s.all() {
		if status, isFollowed := f.status(); isFollowed {
			stores = append(stores, status)
		}
	}

	slices.SortFunc(stores, func(a, b FollowedStore) int {
		return cmp.Or(cmp.Compare(a.Aggregate, b.Aggregate), cmp.Compare(a.Partition, b.Partition))
	})
	return stores
}

// FollowedStores returns the states of the stores whose partitions this process does not own, sorted by partition.
func (p *Processor) FollowedStores() []FollowedStore {
	if s := p.standby.Load(); s != nil {
		return s.stores()
	}

	return nil
}

// IsWarmingUp reports whether the followed stores have not yet been warm together, since the start or since the last
// suspension. It is false without Config.Follow.
func (p *Processor) IsWarmingUp() bool {
	s := p.standby.Load()
	return s != nil && s.isWarmingUp()
}

// borrowOrAcquire returns a partition with an open store for a worker, and the function that gives it up.
func (p *Processor) borrowOrAcquire(ctx context.Context, tp topicPartition) (*partition, func() error, error) {
	if s := p.standby.Load(); s != nil {
		f := s.followerOf(tp)
		part, err := f.lend(ctx)
		if err == nil {
			return part, f.takeBack, nil
		}
		if !errors.Is(err, errNotReturned) {
			return nil, nil, err
		}
	}

	return p.acquire(ctx, p.types[tp.topic], tp.number)
}
