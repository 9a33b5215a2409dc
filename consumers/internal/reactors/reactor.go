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
	"golang.org/x/sync/semaphore"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Reactor is a member of a reactor's consumer group. Create it with New.
type Reactor struct {
	cfg    Config
	admin  *kadm.Client // uses cfg.Admin
	group  string
	topics map[string]string // maps each events topic to its aggregate type or boundary
	// wants contains the event types to react to, and knownTypes all registered event types, both by aggregate.
	wants, knownTypes map[string]map[string]bool
	// topicIDs are the topics' IDs when they were first seen.
	topicIDs map[string][16]byte
	// uncommittedStarts contains the start offsets that prepare has chosen but was not allowed to commit. The session
	// commits them after it has joined the group.
	uncommittedStarts kadm.Offsets
	// hasStarted is true once prepare has succeeded.
	hasStarted bool

	mu struct {
		sync.Mutex
		status       Status
		failingSince time.Time
		// failedOffsets locates the records that caused the last error. It is nil if no records caused the error.
		failedOffsets map[topicPartition]int64
		// serverFault reports whether the last error was caused by Kafka, and not by the application or its data.
		serverFault bool
		// commands counts the dead-lettered commands for events of the assigned partitions.
		commands jobs.Counts
	}
	// assignments contains the partitions that the current session owns. It is never nil.
	assignments atomic.Pointer[assignments]
	// resending is held while commands are sent again automatically. A session takes it before it leaves the group, so
	// a reactor whose group is empty sends nothing.
	resending sync.Mutex
	views     viewCache
}

// Status is the status of a reactor in this process.
type Status struct {
	// Joined reports whether the consumer group has been joined.
	Joined bool
	// Commands counts the commands sent, Published the records published to the outbound topic, and Transactions the
	// transactions committed, all since the start.
	Commands, Published, Transactions int64
	// Foreign counts records that cqrsflow did not write.
	Foreign int64
	// Jobs counts the dead-lettered events of the assigned partitions, and the dead-lettered commands for their events.
	Jobs jobs.Counts
	// DeadLetteredEvents counts the events that were dead-lettered since the start.
	DeadLetteredEvents int64
	// Reason is the last error, and Failing the time since which the reactor has been failing. They are empty and
	// zero while it works.
	Reason  string
	Failing time.Time
	// Blocked reports whether the outbound topic is missing, may not be written, or lacks its schemas. Reason explains
	// that.
	Blocked bool
	// Partitions contains the latest measurement of the whole group's lag; it is empty if that failed. It must not be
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
		admin:      kadm.NewClient(cfg.Admin),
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

	r.assignments.Store(&assignments{})
	r.views.lock = semaphore.NewWeighted(1)
	return r, nil
}

// Topic returns the name of the outbound topic, or "" if the reactor sends commands.
func (r *Reactor) Topic() string { return r.cfg.Topic() }

// String describes the reactor for messages, such as "reactor purchases" or "outbound topic billing".
func (r *Reactor) String() string { return r.cfg.kind().Noun() + " " + r.cfg.Name }

func setOf(types []string) map[string]bool {
	set := make(map[string]bool, len(types))
	for _, typ := range types {
		set[typ] = true
	}

	return set
}

// Run reacts to events until ctx ends. It then finishes the current transaction and returns nil. It returns an error
// that wraps event.ErrConfig if the reactor cannot start. A reactor that has lost its position keeps running, and
// reports that in its status. Run can be called again after it has returned.
func (r *Reactor) Run(ctx context.Context) error {
	if r.cfg.Instance == "" {
		return fmt.Errorf("%w: %s: Instance is empty", event.ErrConfig, r)
	}

	defer r.forgetRun()
	var background sync.WaitGroup
	defer background.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	background.Go(func() { r.watchLag(ctx) })
	if r.cfg.Outbound == nil {
		background.Go(func() { r.retryCommands(ctx) })
	}

	for attempt := 0; ctx.Err() == nil; attempt++ {
		started := time.Now()
		err := r.prepare(ctx)
		if err == nil {
			r.hasStarted = true
			err = r.runSession(ctx)
		} else if !r.hasStarted && r.preventsStart(err) {
			return err // after the start, Status reports such an error, and the process continues
		}

		if err == nil || ctx.Err() != nil {
			break
		}
		if errors.Is(err, errTargetChanged) || errors.Is(err, errRepaired) {
			continue
		}

		// After a session that has worked for a while, the pauses start again at their minimum.
		const healthySession = time.Minute
		if time.Since(started) > healthySession {
			attempt = 0
		}
		if r.pause(ctx, attempt, err) != nil {
			break
		}
	}

	return nil
}

// forgetRun clears the parts of the status that would be outdated when Run is called again, for example after a seek.
func (r *Reactor) forgetRun() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.status.Joined = false
	r.mu.status.Reason = ""
	r.mu.status.Partitions = nil
	r.mu.commands = jobs.Counts{}
	r.mu.failingSince = time.Time{}
	r.mu.failedOffsets = nil
}

// Group returns the ID of the reactor's consumer group.
func (r *Reactor) Group() string { return r.group }

// preventsStart reports whether an error of prepare makes Run fail. A lost position does not, because the other
// consumers must not wait for the operator's decision.
func (r *Reactor) preventsStart(err error) bool {
	return errors.Is(err, event.ErrConfig) && !errors.Is(err, errNoOffset)
}

// pause records a failure and waits before the next session. It returns an error if ctx ends.
func (r *Reactor) pause(ctx context.Context, attempt int, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	r.recordFailure(err)
	r.cfg.Logger.Log(ctx, topology.GroupErrorLevel(err),
		"the "+r.cfg.kind().Noun()+" failed; restarting from the committed offsets", "error", err, "attempt", attempt+1)
	return backoff.Wait(ctx, r.cfg.RetryMin, r.cfg.RetryMax, attempt)
}

// prepare ensures that every partition has a valid committed offset, from which the client can start. It does not need
// the target, so a new reactor gets its start offsets even while its outbound topic is missing.
func (r *Reactor) prepare(ctx context.Context) error {
	// A state record is written after the start offsets, so it is read before them.
	states, err := r.readStates(ctx)
	if err != nil {
		return err
	}

	r.warnIfTopicChanged(states)
	committed, err := r.fetchOffsets(ctx)
	if err != nil {
		return err
	}

	topics := slices.Collect(maps.Keys(r.topics))
	state, err := r.readLogState(ctx, topics)
	if err != nil {
		return err
	}

	r.uncommittedStarts = nil
	state.started = states
	state.truncated, err = topology.TruncatedOffsets(ctx, r.admin, committed.Offsets())
	if err != nil {
		return fmt.Errorf("%s: %w", r, err)
	}

	starts, ends, err := r.listBounds(ctx, topics)
	if err != nil {
		return fmt.Errorf("%w: %s: offsets of its topics: %w", event.ErrUnavailable, r, err)
	}

	missing, err := r.chooseStartOffsets(state, committed, starts, ends)
	if err == nil && len(missing) > 0 {
		err = r.commitMissingOffsets(ctx, missing)
	}
	if err != nil {
		return err
	}

	return r.writeStates(ctx, states)
}

// fetchOffsets returns the group's committed offsets. Errors wrap event.ErrUnavailable.
func (r *Reactor) fetchOffsets(ctx context.Context) (kadm.OffsetResponses, error) {
	committed, err := kafkaclient.Complete(r.admin.FetchOffsets(ctx, r.group))
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) { // not all brokers return this error
		return nil, fmt.Errorf("%w: %s: committed offsets of group %s: %w", event.ErrUnavailable, r, r.group, err)
	}

	return committed, nil
}

// hasOffset reports whether there is a committed offset for a partition.
func hasOffset(committed kadm.OffsetResponses, topic string, partition int32) bool {
	offset, ok := committed.Lookup(topic, partition)
	return ok && offset.At >= 0
}

// commitMissingOffsets commits start offsets from outside the group.
func (r *Reactor) commitMissingOffsets(ctx context.Context, missing kadm.Offsets) error {
	// Choosing the offsets can take long if a broker is slow. If another process has run in the meantime, the commit
	// would move its offsets back.
	committed, err := r.fetchOffsets(ctx)
	if err != nil {
		return err
	}

	missing.KeepFunc(func(start kadm.Offset) bool { return !hasOffset(committed, start.Topic, start.Partition) })
	if len(missing.Sorted()) == 0 {
		return nil
	}

	err = r.admin.CommitAllOffsets(ctx, r.group, missing)
	if errors.Is(err, kerr.UnknownMemberID) {
		// The group has members of an older release that does not read this topic. Kafka only accepts commits from
		// members while a group has any.
		r.uncommittedStarts = missing
		return nil
	}

	if err != nil {
		return fmt.Errorf("%w: %s: commit the start offsets: %w", event.ErrUnavailable, r, err)
	}

	r.cfg.Logger.Info("start offsets were committed", "partitions", len(missing.Sorted()))
	return nil
}

// listBounds returns the start offsets and the last stable offsets of the topics.
func (r *Reactor) listBounds(ctx context.Context, topics []string) (starts, ends kadm.ListedOffsets, err error) {
	ends, err = r.admin.ListCommittedOffsets(ctx, topics...)
	if err != nil {
		return nil, nil, err
	}

	starts, err = r.admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, nil, err
	}

	return starts, ends, errors.Join(starts.Error(), ends.Error())
}

// unknownEpoch is Kafka's value for an offset whose leader epoch is not known.
const unknownEpoch = -1

// errNoOffset means that an operator has to call Reactor.Seek.
var errNoOffset = errors.New("lacks a committed offset on some partitions of its topics")

// chooseStartOffsets verifies the committed offsets, and returns start offsets for the partitions that have none.
func (r *Reactor) chooseStartOffsets(
	state logState,
	committed kadm.OffsetResponses,
	starts, ends kadm.ListedOffsets,
) (kadm.Offsets, error) {
	var lossErr error
	missing := kadm.Offsets{}
	unspecified := false
	starts.Each(func(start kadm.ListedOffset) {
		if c, ok := committed.Lookup(start.Topic, start.Partition); ok && c.At >= 0 {
			lossErr = errors.Join(lossErr, r.checkCommittedOffset(state, start.Topic, start.Partition, c.Offset))
			return
		}

		from := r.startingPoint(state, committed, start.Topic)
		if from == consumers.End {
			start, _ = ends.Lookup(start.Topic, start.Partition)
		}

		unspecified = unspecified || from == ""
		missing.Add(kadm.Offset{
			Topic: start.Topic, Partition: start.Partition, At: start.Offset, LeaderEpoch: unknownEpoch,
		})
	})
	if lossErr != nil {
		return nil, lossErr
	}

	if unspecified {
		return nil, fmt.Errorf("%w: %s %w, so it is not known what it has reacted to, for example after a recovery "+
			"of the log; pause it, and decide with `cqrsflow consumer seek %s --to start|end|TIME`",
			event.ErrConfig, r, errNoOffset, r.cfg.Name)
	}

	return missing, nil
}

// startingPoint returns where to start in the partitions of a topic that have no committed offset. It returns ""
// if an operator has to decide.
func (r *Reactor) startingPoint(
	state logState, committed kadm.OffsetResponses, topic string,
) consumers.InitialPosition {
	// After a recovery, or if the offsets have expired, missing offsets do not mean that the reactor is new.
	_, hasRun := state.started[topic]
	if state.recovered || hasRun {
		return ""
	}

	isInTopic := func(o kadm.OffsetResponse) bool { return o.Topic == topic && o.At >= 0 }
	// If other partitions of the topic have offsets, the reactor is not new to the topic, and Config.BeginAt does not
	// apply.
	if slices.ContainsFunc(committed.Sorted(), isInTopic) {
		return ""
	}

	if r.cfg.BeginAt == consumers.End && slices.Contains(r.cfg.NewLogs, r.topics[topic]) {
		return consumers.Start
	}

	return r.cfg.BeginAt
}

// Status returns the reactor's status. It is safe for concurrent use.
func (r *Reactor) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.mu.status
	s.Failing = r.mu.failingSince
	s.Jobs = r.mu.commands
	r.assignments.Load().addCounts(&s.Jobs)
	return s
}

// Ready reports whether the reactor works, and returns the reason if not. It can be ready while streams are
// dead-lettered.
func (r *Reactor) Ready() (bool, string) {
	s := r.Status()
	switch {
	case s.Blocked:
		return false, "the outbound topic cannot be written: " + s.Reason
	case !s.Failing.IsZero() && time.Since(s.Failing) > r.cfg.UnreadyAfter:
		return false, "the " + r.cfg.kind().Noun() + " is failing: " + s.Reason
	case !s.Joined && s.Reason != "":
		return false, "the consumer group is not joined: " + s.Reason
	case !s.Joined:
		return false, "the consumer group is not joined yet"
	}

	return true, ""
}

// Waiting reports whether the reactor will become ready without an operator's help. That is the case if it is not
// failing, or if Kafka has caused the failure.
func (r *Reactor) Waiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.failingSince.IsZero() || r.mu.serverFault
}

// Degraded reports whether the reactor is not expected to recover without help: it fails for a reason other than
// Kafka, or it has been failing for longer than Config.UnreadyAfter.
func (r *Reactor) Degraded() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.failingSince.IsZero() {
		return false
	}

	return !r.mu.serverFault || time.Since(r.mu.failingSince) > r.cfg.UnreadyAfter
}
