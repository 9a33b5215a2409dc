package reactors

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Reactor is a member of a reactor's consumer group. Create it with New.
type Reactor struct {
	cfg    Config
	group  string
	topics map[string]string // aggregate by events topic
	// wants are the event types to react to, by aggregate. knows are all registered ones.
	wants, knownTypes map[string]map[string]bool
	// partitions has the number of partitions of each target's commands topic. It is set before the first session.
	partitions map[string]int32
	// topicIDs are the topics' IDs when they were first seen.
	topicIDs map[string][16]byte
	// uncommittedStarts has the start offsets of partitions without a committed one, if prepare could not commit them.
	uncommittedStarts kadm.Offsets

	mu struct {
		sync.Mutex
		status  Status
		failing time.Time
		// waits is set if the last error is that of a server.
		waits bool
	}
	assignments assignments
	// commandDeadLetters counts the parked commands for events of the assigned partitions.
	commandDeadLetters atomic.Int64
}

// Status is the status of a reactor in this process.
type Status struct {
	Name string
	// Joined reports whether the consumer group has been joined.
	Joined bool
	// Events counts the events that caused commands, Commands the commands sent, and Transactions the transactions
	// committed, all since the start.
	Events, Commands, Transactions int64
	// Foreign counts records that cqrsflow did not write.
	Foreign int64
	// DeadLettered counts the parked streams and commands of the assigned partitions. SetAside counts the events parked
	// since the start.
	DeadLettered       int
	DeadLetteredEvents int64
	// Reason is the last error, and Failing the time since which the reactor has been failing. They are empty and
	// zero while it works.
	Reason  string
	Failing time.Time
	// Partitions has the latest measurement of the whole group's lag; it is empty if that failed. It must not be
	// modified.
	Partitions []PartitionLag
}

// New returns a Reactor for cfg. Errors wrap event.ErrConfig.
func New(cfg Config) (*Reactor, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}

	r := &Reactor{
		cfg:        cfg,
		group:      fmt.Sprintf("%s.%s.v1", cfg.Prefix, cfg.Name),
		topics:     map[string]string{},
		wants:      map[string]map[string]bool{},
		knownTypes: map[string]map[string]bool{},
		topicIDs:   map[string][16]byte{},
	}
	for aggregate, types := range cfg.Wants {
		r.topics[topology.TopicsOf(cfg.Prefix, aggregate).Events] = aggregate
		r.wants[aggregate] = setOf(types)
		r.knownTypes[aggregate] = setOf(cfg.Aggregates[aggregate].Events)
	}

	r.mu.status.Name = cfg.Name
	return r, nil
}

func setOf(types []string) map[string]bool {
	set := make(map[string]bool, len(types))
	for _, typ := range types {
		set[typ] = true
	}

	return set
}

// Run reacts to events until ctx ends. It then finishes the current transaction and returns nil. It returns an error
// that wraps event.ErrConfig if the reactor cannot start, for example because it has never run and neither From nor
// First is set.
func (r *Reactor) Run(ctx context.Context) error {
	if r.cfg.Instance == "" {
		return fmt.Errorf("%w: reactor %q: Instance is empty", event.ErrConfig, r.cfg.Name)
	}

	var background sync.WaitGroup
	defer background.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	background.Go(func() { r.retryCommands(ctx) })
	background.Go(func() { r.watchLag(ctx) })
	began := false
	for attempt := 0; ctx.Err() == nil; attempt++ {
		started := time.Now()
		err := r.prepare(ctx)
		if err == nil {
			began = true
			err = r.runSession(ctx)
		} else if errors.Is(err, event.ErrConfig) && !began {
			return err // later, it is only reported by Status, and does not end the process
		}

		if err == nil || ctx.Err() != nil {
			break
		}

		if errors.Is(err, txn.ErrLate) {
			r.cfg.Logger.Info("starting a new session", "why", err)
			continue
		}

		if time.Since(started) > time.Minute {
			attempt = 0
		}
		if r.pause(ctx, attempt, err) != nil {
			break
		}
	}

	return nil
}

func (r *Reactor) pause(ctx context.Context, attempt int, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	r.recordFailure(err)
	r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err), "the reactor failed; restarting from the committed offsets",
		"error", err, "attempt", attempt+1)
	return backoff.Wait(ctx, r.cfg.RetryMin, r.cfg.RetryMax, attempt)
}

// recordFailure records why the reactor does not work.
func (r *Reactor) recordFailure(why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.failing.IsZero() {
		r.mu.failing = time.Now()
	}

	_, unreadable := errors.AsType[*kgo.ErrDecompressTooLarge](why)
	r.mu.status.Reason = why.Error()
	r.mu.waits = !unreadable && (errors.Is(why, event.ErrUnavailable) || errors.Is(why, event.ErrOutcomeUnknown))
}

// prepare finds the targets' partition counts, and ensures that every partition has a valid committed offset, from
// which the client can start.
func (r *Reactor) prepare(ctx context.Context) error {
	cl, err := kafkaclient.New(r.cfg.Client...)
	if err != nil {
		return fmt.Errorf("%w: reactor %s: Kafka client: %w", event.ErrConfig, r.cfg.Name, err)
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	if r.partitions, err = r.countTargetPartitions(ctx, adm); err != nil {
		return err
	}

	topics := slices.Collect(maps.Keys(r.topics))
	committed, err := adm.FetchOffsets(ctx, r.group)
	if err == nil {
		err = committed.Error()
	}

	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // not all brokers return this error
		return fmt.Errorf("%w: reactor %s: committed offsets of group %s: %w",
			event.ErrUnavailable, r.cfg.Name, r.group, err)
	}

	there, err := r.readLogState(ctx, cl, topics)
	if err != nil {
		return err
	}

	r.uncommittedStarts = nil
	if there.truncated, err = topology.TruncatedOffsets(ctx, adm, committed.Offsets()); err != nil {
		return fmt.Errorf("reactor %s: %w", r.cfg.Name, err)
	}

	from := func(topic string) reactor.From {
		// After a recovery, missing offsets do not mean that the reactor is new.
		if r.cfg.From == reactor.Unspecified && !there.recovered &&
			!slices.ContainsFunc(committed.Sorted(), func(o kadm.OffsetResponse) bool {
				return o.Topic == topic && o.At >= 0
			}) {
			return r.cfg.First
		}

		return r.cfg.From
	}
	ends, err := adm.ListCommittedOffsets(ctx, topics...)
	var starts kadm.ListedOffsets
	if err == nil {
		starts, err = adm.ListStartOffsets(ctx, topics...)
	}
	if err == nil {
		err = errors.Join(starts.Error(), ends.Error())
	}
	if err != nil {
		return fmt.Errorf("%w: reactor %s: offsets of its topics: %w", event.ErrUnavailable, r.cfg.Name, err)
	}

	absent, untold := kadm.Offsets{}, false
	starts.Each(func(o kadm.ListedOffset) {
		c, ok := committed.Lookup(o.Topic, o.Partition)
		if ok && c.At >= 0 {
			err = errors.Join(err, r.checkCommittedOffset(there, o.Topic, o.Partition, c.Offset))
		} else {
			where := from(o.Topic)
			if where == reactor.End {
				o, _ = ends.Lookup(o.Topic, o.Partition)
			}

			untold = untold || where == reactor.Unspecified
			absent.Add(kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.Offset, LeaderEpoch: -1})
		}
	})
	if err != nil || len(absent) == 0 {
		return err
	}

	if untold {
		return fmt.Errorf("%w: reactor %s lacks a committed offset on some partitions of its topics, so it is not "+
			"known what it has "+
			"reacted to, for example after a recovery of the log; set where to start: CQRSFLOW_REACT_FROM=start "+
			"(all events in the log; repeated commands have no further effect) or end (only new events)",
			event.ErrConfig, r.cfg.Name)
	}

	err = adm.CommitAllOffsets(ctx, r.group, absent)
	// the group has members, of an older version without this topic, so only members may commit
	if errors.Is(err, kerr.UnknownMemberID) {
		r.uncommittedStarts = absent
		return nil
	}

	if err != nil {
		return fmt.Errorf("%w: reactor %s: commit the start offsets: %w", event.ErrUnavailable, r.cfg.Name, err)
	}

	r.cfg.Logger.Info("start offsets were committed", "partitions", len(absent.Sorted()))
	return nil
}

func (r *Reactor) countTargetPartitions(ctx context.Context, adm *kadm.Client) (map[string]int32, error) {
	counts := map[string]int32{}
	for _, target := range r.cfg.Targets {
		topic := topology.TopicsOf(r.cfg.Prefix, target).Commands
		details, err := adm.ListTopics(ctx, topic)
		if err == nil {
			err = details.Error()
		}

		n := len(details[topic].Partitions)
		if err != nil || n == 0 {
			return nil, fmt.Errorf("%w: reactor %s: partitions of %s: %w", event.ErrUnavailable, r.cfg.Name, topic, err)
		}

		counts[target] = int32(n)
	}

	return counts, nil
}

// Status returns the reactor's status. It is safe for concurrent use.
func (r *Reactor) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.status
	s.Failing = r.mu.failing
	s.DeadLettered = r.assignments.deadLetteredStreams() + int(r.commandDeadLetters.Load())
	return s
}

// Ready reports whether the reactor works, and returns the reason if not. It can be ready while streams are parked.
func (r *Reactor) Ready() (bool, string) {
	s := r.Status()
	switch {
	case !s.Failing.IsZero() && time.Since(s.Failing) > r.cfg.UnreadyAfter:
		return false, "the reactor is failing: " + s.Reason
	case !s.Joined && s.Reason != "":
		return false, "the consumer group is not joined: " + s.Reason
	case !s.Joined:
		return false, "the consumer group is not joined yet"
	}

	return true, ""
}

// Waiting reports whether all that can keep the reactor from being ready is Kafka.
func (r *Reactor) Waiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.failing.IsZero() || r.mu.waits
}

// Degraded reports whether the reactor is not expected to recover without help: it fails for a reason other than
// Kafka, or it has been failing for longer than Config.UnreadyAfter.
func (r *Reactor) Degraded() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.failing.IsZero() {
		return false
	}

	return !r.mu.waits || time.Since(r.mu.failing) > r.cfg.UnreadyAfter
}
