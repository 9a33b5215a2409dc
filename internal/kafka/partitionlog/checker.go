package partitionlog

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

const (
	// checkBytes limits the bytes that a check fetches from each partition. A broker returns a larger batch only for
	// one partition of a request, so such batches need further requests.
	checkBytes = 64 << 10
	// checkAttemptTime is how long a check waits until it looks up the leaders again, and calls onStuck.
	checkAttemptTime = time.Second
	// checkRequestTimeout limits the wait for a frozen broker, whose partitions get other leaders.
	checkRequestTimeout = 5 * time.Second
)

// Checker determines the [Status] of records. It usually needs one request for each leader. It is safe for concurrent
// use.
type Checker struct {
	// Client sends the requests. It is required.
	Client *kgo.Client
	// MaxWait is how long a broker may delay its response until a transaction has ended. That also delays all other
	// fetches of Client. With the default, 0, the Checker polls.
	MaxWait time.Duration

	// mu guards topics, a cache of metadata by name. It is no sync.Map, because nearly all importers of cqrsflow reach
	// a Checker through fields and methods, and each would compile the generic types of sync.Map again.
	mu     sync.Mutex
	topics map[string]*kmsg.MetadataResponseTopic
}

// TopicID returns the ID of a topic, in the form that Kafka's tools print.
func (c *Checker) TopicID(ctx context.Context, name string) (string, error) {
	topic, err := c.describe(ctx, name)
	if err != nil {
		return "", err
	}

	return FormatTopicID(topic.TopicID), nil
}

// FormatTopicID formats a topic ID as Kafka's own tools do.
func FormatTopicID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// describe returns the metadata of a topic, from the cache if possible.
func (c *Checker) describe(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	c.mu.Lock()
	cached := c.topics[name]
	c.mu.Unlock()
	if cached != nil {
		return cached, nil
	}

	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	resp, err := req.RequestWith(ctx, c.Client)
	if err == nil && len(resp.Topics) != 1 {
		err = errors.New("the response does not contain it")
	}
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("describe the topic %s: %w", name, err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.topics == nil {
		c.topics = map[string]*kmsg.MetadataResponseTopic{}
	}

	c.topics[name] = &resp.Topics[0]
	return &resp.Topics[0], nil
}

// forgetTopics empties the cache of metadata.
func (c *Checker) forgetTopics() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.topics)
}

// Check returns the status of each record. It waits until no status is Unknown. Meanwhile it calls onStuck about every
// second with the partitions that it waits for, so that the caller can end their transactions. onStuck may be nil.
//
// The statuses are valid even if there is an error. Errors wrap event.ErrUnavailable.
func (c *Checker) Check(
	ctx context.Context,
	refs []Ref,
	onStuck func(context.Context, kadm.TopicsSet) error,
) ([]Status, error) {
	statuses := make([]Status, len(refs))
	stuckAt := time.Now().Add(checkAttemptTime)
	for attempt := 0; ; attempt++ {
		attemptErr := c.checkOnce(ctx, refs, statuses)
		first := slices.Index(statuses, Unknown)
		if first < 0 {
			return statuses, nil
		}

		c.forgetTopics() // the leaders may have changed
		err := backoff.Wait(ctx, minIdlePause, maxIdlePause, attempt)
		if err == nil && onStuck != nil && time.Now().After(stuckAt) {
			stuckAt = time.Now().Add(checkAttemptTime)
			err = onStuck(ctx, unknownPartitions(refs, statuses))
		}

		if err != nil || errors.Is(attemptErr, kerr.TopicAuthorizationFailed) {
			return statuses, fmt.Errorf("%w: read back %v: %w",
				event.ErrUnavailable, refs[first], errors.Join(attemptErr, err))
		}
	}
}

func unknownPartitions(refs []Ref, statuses []Status) (partitions kadm.TopicsSet) {
	for i, ref := range refs {
		if statuses[i] == Unknown {
			partitions.Add(ref.Topic, ref.Partition)
		}
	}

	return partitions
}

// lookup is a record whose status is requested from a leader.
type lookup struct {
	Ref
	topicID     [16]byte
	leaderEpoch int32
	status      *Status
}

// checkOnce tries to replace the unknown statuses. It asks all leaders concurrently.
func (c *Checker) checkOnce(ctx context.Context, refs []Ref, statuses []Status) error {
	ctx, cancel := context.WithTimeout(ctx, checkRequestTimeout)
	defer cancel()

	byLeader := map[int32][]lookup{}
	for i, ref := range refs {
		if statuses[i] != Unknown {
			continue
		}

		topic, err := c.describe(ctx, ref.Topic)
		isRecreated := err == nil && ref.TopicID != "" && ref.TopicID != FormatTopicID(topic.TopicID)
		if isRecreated || errors.Is(err, kerr.UnknownTopicOrPartition) {
			statuses[i] = Deleted
			continue
		}
		if err != nil {
			return err
		}

		if leader, epoch := leaderOf(topic, ref.Partition); leader != unknownLeader {
			l := lookup{Ref: ref, topicID: topic.TopicID, leaderEpoch: epoch, status: &statuses[i]}
			byLeader[leader] = append(byLeader[leader], l)
		}
	}

	var asking errgroup.Group
	for leader, lookups := range byLeader {
		asking.Go(func() error { return c.askLeader(ctx, leader, lookups) })
	}

	return asking.Wait()
}

// leaderOf returns the ID of a partition's leader, or unknownLeader, and the leader epoch.
func leaderOf(topic *kmsg.MetadataResponseTopic, partition int32) (leader, epoch int32) {
	for i := range topic.Partitions {
		if topic.Partitions[i].Partition == partition {
			return topic.Partitions[i].Leader, topic.Partitions[i].LeaderEpoch
		}
	}

	return unknownLeader, 0
}

// askLeader fetches from one broker until all statuses are known, an error occurs, or checkAttemptTime has passed.
func (c *Checker) askLeader(ctx context.Context, leader int32, lookups []lookup) error {
	began := time.Now()
	for idle := 0; len(lookups) > 0 && time.Since(began) < checkAttemptTime; {
		resp, err := c.request(lookups).RequestWith(ctx, c.Client.Broker(int(leader)))
		if err != nil {
			return err
		}

		if err := c.interpret(ctx, resp, lookups); err != nil {
			return err
		}

		before := len(lookups)
		lookups = slices.DeleteFunc(lookups, func(l lookup) bool { return *l.status != Unknown })
		if len(lookups) < before {
			continue
		}

		if err := backoff.Wait(ctx, minIdlePause, maxIdlePause, idle); err != nil {
			return err
		}

		idle++
	}

	return nil
}

// request returns a fetch of the first lookup of each partition.
func (c *Checker) request(lookups []lookup) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = int32(c.MaxWait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = math.MaxInt32 // see fetcher.fetchOnce
	req.IsolationLevel = 1       // read committed
	req.SessionEpoch = -1        // no fetch session

	var requested kadm.TopicsSet
	for _, l := range lookups {
		if requested.Lookup(l.Topic, l.Partition) {
			continue
		}

		requested.Add(l.Topic, l.Partition)
		i := slices.IndexFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.Topic == l.Topic })
		if i < 0 {
			i = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: l.Topic, TopicID: l.topicID})
		}

		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition = l.Partition
		// Without the epoch, a former leader would respond as a follower (KIP-392), and would stay in the cache. A
		// follower can learn of a commit as late as replica.fetch.wait.max.ms after the leader.
		partition.CurrentLeaderEpoch = l.leaderEpoch
		partition.FetchOffset = l.Offset
		partition.PartitionMaxBytes = checkBytes
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, partition)
	}

	return req
}

// interpret sets the statuses that the response to c.request shows.
func (c *Checker) interpret(ctx context.Context, resp *kmsg.FetchResponse, lookups []lookup) error {
	errs := []error{kerr.ErrorForCode(resp.ErrorCode)}
	for _, topic := range resp.Topics {
		for i := range topic.Partitions {
			fetched := &topic.Partitions[i]
			found := slices.IndexFunc(lookups, func(l lookup) bool {
				// Depending on its version, a response has either the name or the ID.
				return l.Partition == fetched.Partition && (l.Topic == topic.Topic || l.topicID == topic.TopicID)
			})
			if found < 0 {
				continue
			}

			status, err := c.statusOf(ctx, fetched, lookups[found].Ref)
			*lookups[found].status = status
			errs = append(errs, err)
		}
	}

	return errors.Join(errs...)
}

// statusOf is like statusIn, but also handles errors and offsets outside the log.
func (c *Checker) statusOf(ctx context.Context, fetched *kmsg.FetchResponseTopicPartition, ref Ref) (Status, error) {
	err := kerr.ErrorForCode(fetched.ErrorCode)
	if err == nil && ref.Offset < fetched.HighWatermark {
		return statusIn(fetched, ref)
	}
	if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
		return Unknown, err
	}

	// The high watermark of a new leader can be too low for a moment. ListOffsets fails during that time (KIP-207).
	log, err := Whole(ctx, kadm.NewClient(c.Client), ref.Topic, ref.Partition)
	switch {
	case err != nil:
		return Unknown, err
	case ref.Offset < log.From:
		return Deleted, nil
	case ref.Offset >= log.To:
		return Lost, nil
	default:
		return Unknown, nil
	}
}
