package txn

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/balance"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

const (
	// producersPerSession is the number of transactional IDs that take turns. Two are enough, because writing the
	// markers of a transaction takes less time than running the next transaction.
	producersPerSession = 2
	// closeTimeout is how long a session may take to leave its group in the normal way.
	closeTimeout = 2 * time.Second
	// markerWait is how long a broker waits for the marker of a transaction that is read back, before it responds.
	markerWait = 100 * time.Millisecond
)

// Config configures a [Session]. All fields are required unless their comment says otherwise.
type Config struct {
	// Kafka contains the options that all clients share: seed brokers, TLS, SASL and hooks.
	Kafka []kgo.Opt
	// Consumer contains further options for the consumer, such as its topics and timeouts. It must not set the
	// callbacks for assigned, revoked or lost partitions, or kgo.AdjustFetchOffsetsFn.
	Consumer []kgo.Opt
	// KeepMarkers and MaxCommand are those of partitionlog.PollerConfig. Optional.
	KeepMarkers bool
	MaxCommand  int
	// Producer contains further options for the producers. Optional.
	Producer []kgo.Opt
	// Group is the consumer group.
	Group string
	// ID is the start of the session's transactional IDs, which are "<ID>.0" and "<ID>.1". Two sessions with the same
	// ID abort each other's transactions.
	ID string
	// Timeout is how long the brokers let a transaction stay open. It also limits each method of a [Transaction].
	Timeout time.Duration
	// Hanging ends the session's transactions if they hang. Written returns the partitions in which it looks for them,
	// and is called concurrently.
	Hanging Hanging
	Written func() kadm.TopicsSet
	// Topics lists all topics to which a session with this ID can write. A Kafka user without rights on the cluster
	// looks for hanging transactions there. If it is empty, such a user does not end hanging transactions.
	Topics []string
	// SharedReader is a client that polls for the results of transactions. The caller closes it. If it is nil, the
	// session creates a client whose fetches wait for the markers, which is faster.
	SharedReader *kgo.Client
	// Unreadable lists the topics that the Kafka user may write but not read. Their records are not read back.
	// Optional.
	Unreadable []string
	// Repaired is called after the session has finished a torn transaction, with the records that it has written again.
	// There are none if only the offsets were missing. Only Transaction.CommitAndFinish and Session.Finish need it.
	Repaired func(records []*kgo.Record)
	// Assigned is called after each rebalance with the new partitions, before they are fetched. There may be none.
	// Revoked is called with the partitions that the member no longer owns. A transaction may be running at that time,
	// but it can no longer be committed unless its offsets have already been accepted. Poll waits for both functions.
	Assigned func(consumer *kgo.Client, partitions map[string][]int32)
	Revoked  func(partitions map[string][]int32)
	// Starting is called after Assigned with the offsets at which the new partitions will be read, and may change them.
	// After an error, the member joins the group again. Optional.
	Starting func(ctx context.Context, offsets map[string]map[int32]kgo.Offset) error
}

// Session is a member of a consumer group that writes in transactions. Create it with [Open], and call Poll and Begin
// in a loop. Only one goroutine may use a Session and its transactions, except for Transaction.ReadBack.
type Session struct {
	cfg Config
	// poller returns the records of consumer.
	poller   *partitionlog.Poller
	consumer *kgo.Client
	// killConsumer ends the consumer without waiting for the brokers.
	killConsumer context.CancelFunc
	// consumerRequests counts the consumer's commits of offsets outside transactions.
	consumerRequests requestCounter
	producers        [producersPerSession]*producer
	// restricted is true if the session cannot rely on Hanging (see isRestricted). Only then is outage used.
	restricted bool
	outage     outageDetector
	// turn is the index of the producer for the next transaction.
	turn int
	// epochPerTransaction reports whether the last commit raised the producer's epoch, which is the case with version 2
	// of the transaction protocol. It is false before the first commit.
	epochPerTransaction bool
	// records is the memory for the records of the current transaction, and causes has the input of each record.
	records []*kgo.Record
	causes  []Input
	// checker reads transactions back.
	checker *partitionlog.Checker
	// coordinator is the last known coordinator of the group, or nil.
	coordinator *kgo.Broker
	// polledAs is the membership at the time of the last poll.
	polledAs membership

	// mu guards the state that the consumer's callbacks change.
	mu struct {
		sync.Mutex
		// assignedAs is the membership in which the current partitions were assigned. The consumer's own generation is
		// not used, because it changes before the partitions of the previous generation are revoked.
		assignedAs membership
		// owned contains the current partitions, and revoked those that were revoked since the last poll.
		owned, revoked map[Input]bool
		uncommitted    polledRanges
	}
}

// membership identifies a member of a consumer group in one generation. The zero value means that the session is not a
// member.
type membership struct {
	id         string
	generation int32
}

// Open initializes the transactional IDs, and then begins to join the group. Initializing an ID ends the transaction
// that an earlier session has left open, so the log shows the results of all earlier sessions with these IDs before the
// first partition is assigned.
//
// ctx limits only the call itself. Errors wrap event.ErrConfig or event.ErrUnavailable.
func Open(ctx context.Context, cfg Config) (*Session, error) {
	s := &Session{cfg: cfg}
	s.mu.uncommitted = polledRanges{}
	s.mu.owned = map[Input]bool{}
	s.mu.revoked = map[Input]bool{}
	var err error
	if s.restricted, err = isRestricted(ctx, &s.cfg); err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrUnavailable, err)
	}

	starting, startCtx := errgroup.WithContext(ctx)
	for i := range s.producers {
		s.producers[i] = &producer{
			cfg:        &s.cfg,
			id:         cfg.ID + "." + strconv.Itoa(i),
			restricted: s.restricted,
			outage:     &s.outage,
		}
		starting.Go(func() error { return s.producers[i].start(startCtx) })
	}

	if err := starting.Wait(); err != nil {
		s.stopProducers()
		return nil, err
	}

	// The consumer outlives ctx, so that it can still leave the group during a shutdown.
	consumerCtx, kill := context.WithCancel(context.WithoutCancel(ctx))
	if err := s.openChecker(consumerCtx); err != nil {
		kill()
		s.stopProducers()
		return nil, fmt.Errorf("%w: create a client for the group %s: %w", event.ErrConfig, cfg.Group, err)
	}

	options := append(slices.Clip(cfg.Consumer),
		kgo.WithContext(consumerCtx),
		kgo.ConsumerGroup(cfg.Group),
		kgo.Balancers(balance.Spread()),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), // only until Poll returns
		kgo.OnPartitionsAssigned(s.onAssigned),
		kgo.AdjustFetchOffsetsFn(s.onStarting),
		kgo.OnPartitionsRevoked(s.onRevoked),
		kgo.OnPartitionsLost(s.onLost),
		// Idle producers do not reconnect after a broker has restarted, so the consumer looks for hanging transactions
		// as well.
		kgo.WithHooks(&gate{cfg: &s.cfg, off: s.restricted}, &s.consumerRequests, &s.outage),
	)

	s.mu.Lock() // the consumer's callbacks need the poller
	defer s.mu.Unlock()
	s.poller, err = partitionlog.NewPoller(partitionlog.PollerConfig{
		Kafka:       cfg.Kafka,
		Consumer:    options,
		KeepMarkers: cfg.KeepMarkers,
		MaxCommand:  cfg.MaxCommand,
		Log:         cfg.Hanging.Log,
	})
	if err != nil {
		kill()
		s.closeChecker()
		s.stopProducers()
		return nil, fmt.Errorf("%w: create the consumer of the group %s: %w", event.ErrConfig, cfg.Group, err)
	}

	s.consumer = s.poller.Client()
	s.killConsumer = kill
	return s, nil
}

func (s *Session) openChecker(ctx context.Context) error {
	if s.cfg.SharedReader != nil {
		s.checker = &partitionlog.Checker{Client: s.cfg.SharedReader}
		return nil
	}

	reader, err := kafkaclient.New(append(slices.Clip(s.cfg.Kafka), kgo.WithContext(ctx))...)
	s.checker = &partitionlog.Checker{Client: reader, MaxWait: markerWait}
	return err
}

func (s *Session) closeChecker() {
	if s.cfg.SharedReader == nil {
		s.checker.Client.Close()
	}
}

// Consumer returns the session's consumer, for pausing and resuming partitions. Callers must not poll it, seek or
// commit offsets.
func (s *Session) Consumer() *kgo.Client { return s.consumer }

// Close revokes all partitions, leaves the group and closes the clients. Its error is that of [Member.Leave].
func (s *Session) Close() error {
	defer s.closeChecker()
	defer s.poller.Close()
	defer s.killConsumer()
	s.stopProducers()
	member := Member{
		Client:  s.consumer,
		Kill:    s.killConsumer,
		Kafka:   s.cfg.Kafka,
		Group:   s.cfg.Group,
		Timeout: closeTimeout,
	}
	return member.Leave()
}

func (s *Session) stopProducers() {
	for _, p := range s.producers {
		p.stop()
	}
}

// Poll waits for records until ctx ends, and returns at most maxRecords of them. The next transaction commits the
// offsets of all records that were polled since the last transaction. If it is aborted, they are polled again.
func (s *Session) Poll(ctx context.Context, maxRecords int) kgo.Fetches {
	// A hanging transaction can block the consumer itself, so this cannot wait for Begin, which reports the error.
	_ = s.recoverFromOutage(ctx)

	return s.poll(ctx, maxRecords, func() {
		s.polledAs = s.mu.assignedAs
		clear(s.mu.revoked)
	})
}

// PollMore is like Poll, but adds to the last poll: the next transaction is not committed if the group has rebalanced
// since that poll.
func (s *Session) PollMore(ctx context.Context, maxRecords int) kgo.Fetches {
	return s.poll(ctx, maxRecords, func() {})
}

// poll waits for records or errors. It calls onTake while it holds s.mu, together with taking the records, so that they
// belong to the membership that onTake sees.
func (s *Session) poll(ctx context.Context, maxRecords int, onTake func()) (fetches kgo.Fetches) {
	for len(fetches) == 0 {
		polled := s.poller.Wait(ctx, maxRecords)
		s.mu.Lock()
		fetches = s.poller.Take(polled)
		s.mu.uncommitted.add(fetches)
		onTake()
		s.mu.Unlock()
		s.consumer.AllowRebalance()
	}

	return fetches
}

// onAssigned is the consumer's callback at the end of each rebalance.
func (s *Session) onAssigned(_ context.Context, consumer *kgo.Client, partitions map[string][]int32) {
	id, generation := consumer.GroupMetadata()
	s.mu.Lock()
	s.mu.assignedAs = membership{id: id, generation: generation}
	for _, input := range inputsOf(partitions) {
		s.mu.owned[input] = true
	}
	s.mu.Unlock()
	s.cfg.Assigned(consumer, partitions)
}

// onStarting is the consumer's callback with the group's offsets in the new partitions.
func (s *Session) onStarting(
	ctx context.Context,
	offsets map[string]map[int32]kgo.Offset,
) (map[string]map[int32]kgo.Offset, error) {
	if s.cfg.Starting != nil {
		if err := s.cfg.Starting(ctx, offsets); err != nil {
			return nil, err
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.poller.Start(offsets)
	return offsets, nil
}

// onRevoked is the consumer's callback for partitions that the group has taken away. The consumer also calls it without
// partitions at the start of each rebalance.
func (s *Session) onRevoked(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	if len(partitions) == 0 {
		return
	}

	s.mu.Lock()
	for _, input := range inputsOf(partitions) {
		s.mu.revoked[input] = true
		delete(s.mu.owned, input)
	}

	s.mu.uncommitted.remove(partitions)
	s.poller.Forget(partitions)
	s.mu.Unlock()
	s.cfg.Revoked(partitions)
}

// onLost is the consumer's callback after it has dropped out of the group, with all its partitions.
func (s *Session) onLost(ctx context.Context, consumer *kgo.Client, partitions map[string][]int32) {
	s.mu.Lock()
	s.mu.assignedAs = membership{}
	s.mu.Unlock()
	s.onRevoked(ctx, consumer, partitions)
}

// offsetsToCommit returns the offsets after the polled records. It fails with wire.ErrFenced if the session may no
// longer own all partitions that it had at the time of the last poll.
func (s *Session) offsetsToCommit() (offsets, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.mu.revoked) > 0 {
		return nil, fmt.Errorf("%w: a partition was revoked", wire.ErrFenced)
	}

	// Kafka would accept a commit without a member ID, and skip its own check.
	if s.polledAs == (membership{}) {
		return nil, fmt.Errorf("%w: not a member of the group %s", wire.ErrFenced, s.cfg.Group)
	}

	return s.mu.uncommitted.ends(), nil
}

// markCommitted forgets the polled records, whose offsets have been committed.
func (s *Session) markCommitted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.mu.uncommitted)
}

// rewind makes the consumer return the uncommitted records again. It holds the lock while it seeks, so that it cannot
// move a partition that has been revoked and assigned again.
func (s *Session) rewind() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.poller.Seek(s.mu.uncommitted.starts())
	clear(s.mu.uncommitted)
}
