package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// maxListedKeys is how many failing keys are listed for each subscriber.
	maxListedKeys = 20
	// ListingStepTimeout is the Scope.StepTimeout of the listings for operators.
	ListingStepTimeout = 4 * time.Second
	// listingTimeout limits a whole listing. It is below the gateway's default timeout.
	listingTimeout = 18 * time.Second
)

// Scope says what to measure.
type Scope struct {
	Consumers []Consumer
	// Groups are further consumer groups, for Measurement.Lag.
	Groups []string
	// IsFresh forbids results that are a few seconds old.
	IsFresh bool
	// StepTimeout limits each of the two steps of Measure, so that a server that hangs leaves time for the others.
	// With 0, only the context limits them.
	StepTimeout time.Duration
}

func (s Scope) limitStep(ctx context.Context) (context.Context, context.CancelFunc) {
	if s.StepTimeout == 0 {
		return context.WithCancel(ctx)
	}

	return context.WithTimeout(ctx, s.StepTimeout)
}

// Measurement contains what the statuses of consumers need from PostgreSQL and Kafka. It is read with a few requests
// for all consumers together. Operators need it most during an outage, so a request that fails makes only its own part
// unknown.
type Measurement struct {
	Scope
	// Ends are the end offsets of the topics of all logs. An end with an error is unknown. If the partitions of a topic
	// are unknown, it has the partition wholeTopic.
	Ends kadm.ListedOffsets

	admin *Admin
	// state is empty if there is a stateErr.
	state    *consumerstate.State
	stateErr error
	// These fields describe the stored consumers.
	progress      []postgres.Progress
	progressErr   error
	readModelJobs map[string]jobs.Counts
	jobsErr       error
	// groups are the consumer groups that have members while their consumers run, by ID.
	groups  map[string]group
	offsets kadm.FetchOffsetsResponses
}

// wholeTopic is the number under which kadm lists the error of a topic.
const wholeTopic = -1

// Measure reads the current state from PostgreSQL and Kafka. It fails only in a process without Kafka.
func (a *Admin) Measure(ctx context.Context, scope Scope) (*Measurement, error) {
	if a.States == nil {
		return nil, errNoKafka
	}

	m := &Measurement{Scope: scope, admin: a}
	readCtx, cancel := scope.limitStep(ctx)
	defer cancel()

	var reads sync.WaitGroup
	reads.Go(func() { m.readStore(readCtx) })
	reads.Go(func() { m.readEnds(readCtx) })
	reads.Go(func() { m.state, m.stateErr = a.readState(readCtx) })
	reads.Wait()

	m.readGroups(ctx)
	return m, nil
}

// readState returns the pauses and the problems. With an error, it returns an empty state.
func (a *Admin) readState(ctx context.Context) (*consumerstate.State, error) {
	if a.States == nil {
		return &consumerstate.State{}, errNoKafka
	}

	state, err := a.States.Read(ctx)
	if err != nil {
		return &consumerstate.State{}, err
	}

	return state, nil
}

// checkComplete returns an error if any part is unknown. It is for the callers that draw conclusions from all parts.
func (m *Measurement) checkComplete() error {
	err := cmp.Or(m.stateErr, m.progressErr, m.jobsErr)
	m.Ends.Each(func(end kadm.ListedOffset) {
		if !errors.Is(end.Err, kerr.UnknownTopicOrPartition) { // A lost topic has no records that could wait.
			_, endErr := m.endOf(end.Topic, end.Partition)
			err = cmp.Or(err, endErr)
		}
	})
	for id, described := range m.groups {
		err = cmp.Or(err, described.err, m.checkOffsets(id))
	}

	return err
}

// readStore reads the progress before the jobs, because events move in that direction.
func (m *Measurement) readStore(ctx context.Context) {
	isStored := func(c Consumer) bool {
		_, ok := c.(*Versioned)
		return ok
	}
	if slices.ContainsFunc(m.Consumers, isStored) {
		m.progress, m.progressErr = m.admin.Store.Progress(ctx)
		m.readModelJobs, m.jobsErr = m.admin.Store.CountJobs(ctx)
	}
}

// readEnds gives each partition its end or an error. kadm omits the partitions for which it has found no leader. They
// would look empty, and their unread events like finished work.
func (m *Measurement) readEnds(ctx context.Context) {
	var topics []string
	for _, log := range m.admin.Logs {
		names := m.topicsOf(log)
		topics = append(topics, names.Commands, names.Events, names.Outcomes)
	}

	ends, err := m.admin.Kafka.ListCommittedOffsets(ctx, topics...)
	m.Ends = kadm.ListedOffsets{}
	shards, isPartial := errors.AsType[*kadm.ShardErrors](err)
	if err != nil && !isPartial {
		for _, topic := range topics {
			m.setUnknownEnd(topic, wholeTopic, err)
		}

		return
	}

	maps.Copy(m.Ends, ends)
	if isPartial {
		for _, shard := range shards.Errs {
			m.addFailedShard(shard)
		}
	}
}

func (m *Measurement) addFailedShard(shard kadm.ShardError) {
	for _, topic := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
		for _, partition := range topic.Partitions {
			m.setUnknownEnd(topic.Topic, partition.Partition, shard.Err)
		}
	}
}

func (m *Measurement) setUnknownEnd(topic string, partition int32, err error) {
	if m.Ends[topic] == nil {
		m.Ends[topic] = map[int32]kadm.ListedOffset{}
	}

	m.Ends[topic][partition] = kadm.ListedOffset{Topic: topic, Partition: partition, Err: err}
}

// endOf returns the end offset of a partition. It is 0 for a topic that belongs to no log of this release.
func (m *Measurement) endOf(topic string, partition int32) (int64, error) {
	if err := m.Ends[topic][wholeTopic].Err; err != nil {
		return 0, fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
	}

	end := m.Ends[topic][partition]
	if end.Err != nil {
		return 0, fmt.Errorf("%w: list the end of %s/%d: %w", event.ErrUnavailable, topic, partition, end.Err)
	}

	return end.Offset, nil
}

// readGroups reads the members of all consumer groups, and the offsets of the groups whose progress is in Kafka.
func (m *Measurement) readGroups(ctx context.Context) {
	withOffsets := slices.Clone(m.Groups)
	for _, consumer := range m.Consumers {
		if consumer.Kind() == consumerinfo.Reactor || consumer.Kind() == consumerinfo.Outbound {
			withOffsets = append(withOffsets, consumer.RetainedGroups()[0].ID)
		}
	}

	ids := slices.Clone(withOffsets)
	for _, progress := range m.progress {
		ids = append(ids, consumerinfo.GroupID(m.admin.Prefix, progress.Consumer, progress.Version))
	}

	slices.Sort(ids)
	ctx, cancel := m.limitStep(ctx)
	defer cancel()

	var reads sync.WaitGroup
	reads.Go(func() { m.groups, _ = describeGroups(ctx, m.admin.Kafka, slices.Compact(ids)) }) // see group.err
	reads.Go(func() { m.offsets = m.admin.Kafka.FetchManyOffsets(ctx, withOffsets...) })
	reads.Wait()
}

// checkOffsets returns an error if the offsets of a consumer group were requested, and are unknown.
func (m *Measurement) checkOffsets(groupID string) error {
	if err := m.offsets[groupID].Err; groupUnavailable(err) {
		return fmt.Errorf("%w: read the offsets of the consumer group %s: %w", event.ErrUnavailable, groupID, err)
	}

	return nil
}

func (m *Measurement) topicsOf(log string) topology.Topics {
	return topology.TopicsOf(m.admin.Prefix, log)
}

// IsPaused reports whether an operator has paused a consumer.
func (m *Measurement) IsPaused(consumer string) bool {
	_, isPaused := m.state.Pauses[consumer]
	return isPaused
}

// Lag returns the lag in each partition of a topic, for a consumer group whose progress is in Kafka. The error is the
// reason why a lag or an owner in the result is unknown, or why the result is empty.
func (m *Measurement) Lag(ctx context.Context, groupID, topic string) ([]operator.FlowPartition, error) {
	partitions := []operator.FlowPartition{}
	if _, err := m.endOf(topic, wholeTopic); err != nil {
		return partitions, err
	}

	offsetsErr := m.checkOffsets(groupID)
	firstErr := cmp.Or(offsetsErr, m.groups[groupID].err)
	for _, number := range slices.Sorted(maps.Keys(m.Ends[topic])) {
		next := int64(operator.Unknown)
		if offsetsErr == nil {
			committed, _ := m.offsets[groupID].Fetched.Lookup(topic, number)
			next = max(0, committed.At)
		}

		partition, err := m.partitionAt(ctx, groupPartition{group: groupID, topic: topic, partition: number}, next)
		partitions = append(partitions, partition)
		firstErr = cmp.Or(firstErr, err)
	}

	return partitions, firstErr
}

// partitionAt returns the status of a partition in which a group continues at the offset next, which may be
// operator.Unknown. The error is the reason why the end is unknown.
func (m *Measurement) partitionAt(
	ctx context.Context, key groupPartition, next int64,
) (operator.FlowPartition, error) {
	partition := operator.FlowPartition{
		Partition: key.partition,
		Owner:     m.groups[key.group].ownerOf(key.topic, key.partition),
		Offset:    next,
		End:       operator.Unknown,
		Lag:       operator.Unknown,
	}
	end, err := m.endOf(key.topic, key.partition)
	if err != nil {
		return partition, err
	}

	partition.End = end
	if next != operator.Unknown {
		partition.Lag = m.admin.lags.count(ctx, m.admin.Client, key, next, end)
	}

	return partition, nil
}

// Statuses returns the statuses of the consumers in the scope. It measures them concurrently, because each may have to
// wait for a timeout.
func (m *Measurement) Statuses(ctx context.Context) []operator.ConsumerStatus {
	statuses := make([]operator.ConsumerStatus, len(m.Consumers))
	var reads sync.WaitGroup
	for i, consumer := range m.Consumers {
		reads.Go(func() {
			status, err := consumer.Status(ctx, m)
			if err := cmp.Or(err, m.stateErr); err != nil {
				status.Unknown = err.Error()
			}

			m.complete(consumer, &status)
			status.Refused = m.countRefused(ctx, consumer)
			statuses[i] = status
		})
	}

	reads.Wait()
	return statuses
}

// countRefused returns the number of a reactor's recently refused commands. A reactor does not need PostgreSQL, so its
// status is also shown without that number.
func (m *Measurement) countRefused(ctx context.Context, consumer Consumer) int {
	const period, timeout = 24 * time.Hour, 2 * time.Second
	if consumer.Kind() != consumerinfo.Reactor || m.admin.Store == nil {
		return 0
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	count, err := readstore.CountReactorRefusals(ctx, m.admin.Store.Pool(), consumer.Name(), m.admin.Now().Add(-period))
	if err != nil {
		m.admin.Log.Debug("the status of a reactor lacks its refused commands", "error", err)
	}

	return count
}

// complete sets the parts of a status that are the same for every kind.
func (m *Measurement) complete(consumer Consumer, status *operator.ConsumerStatus) {
	status.Name = consumer.Name()
	status.Kind = string(consumer.Kind())
	status.Reads = append([]operator.ConsumerOf{}, status.Reads...)
	for _, input := range status.Reads {
		status.Lag = operator.Sum(status.Lag, input.Lag)
	}

	isRemoved := !slices.Contains(m.admin.Names, status.Name)
	isStateUnknown := status.State == operator.StateUnknown || m.stateErr != nil
	if status.State == operator.StateUnknown {
		status.Running = true // A seek or a drop must not rely on a stop that nobody has seen.
	}

	// A consumer that has never run, for example because Elasticsearch is down, has no position. It has not caught up.
	if len(status.Reads) == 0 && status.Inbound == nil && !status.Running && !isRemoved {
		status.Lag = operator.Unknown
	}

	if len(status.Reads) == 0 {
		m.addDeclaredInputs(consumer, status)
	}

	if pause, isPaused := m.state.Pauses[status.Name]; isPaused {
		status.Pause = &pause
		status.MayRepeat = describeRepetitions(*status)
	} else {
		m.addProblems(status)
	}

	switch {
	case isStateUnknown:
		status.State = operator.StateUnknown
	case isRemoved:
		status.State = operator.StateRemoved
	case status.Pause != nil && status.Running:
		status.State = operator.StatePausing
	case status.Pause != nil:
		status.State = operator.StatePaused
	case status.Problem != "":
		status.State = operator.StateFailing
	case !status.Running:
		status.State = operator.StateStopped
	default:
		status.State = operator.StateRunning
	}
}

// logReader is a Consumer that knows its logs from the program, without a server.
type logReader interface {
	readsLog(log string) bool
}

// addDeclaredInputs names the logs of a consumer whose positions do not exist yet, or cannot be read. The consumer
// would otherwise be missing from the views of these logs during an outage.
func (m *Measurement) addDeclaredInputs(consumer Consumer, status *operator.ConsumerStatus) {
	reader, isReader := consumer.(logReader)
	for _, log := range m.admin.Logs {
		if isReader && reader.readsLog(log) {
			status.Reads = append(status.Reads, operator.ConsumerOf{
				Aggregate:  log,
				Topic:      m.topicsOf(log).Events,
				Lag:        status.Lag,
				Partitions: []operator.FlowPartition{},
			})
		}
	}
}

// addProblems adds the problems that the processes have published.
func (m *Measurement) addProblems(status *operator.ConsumerStatus) {
	status.Problem = cmp.Or(status.Problem, m.state.Problem(status.Name))
	ofRebuild := m.state.Problem(consumerstate.RebuildOf(status.Name))
	if status.Rebuild != nil && ofRebuild != "" {
		status.Rebuild.Problem = ofRebuild
		status.Problem = strings.TrimPrefix(status.Problem+"; "+ofRebuild, "; ")
	}
}

// unknownCounts stands for the numbers of jobs that could not be counted.
var unknownCounts = jobs.Counts{Waiting: operator.Unknown, Blocked: operator.Unknown, Dead: operator.Unknown}

// UnknownStatus returns the result of Consumer.Status for a consumer of which nothing is known.
func UnknownStatus() operator.ConsumerStatus {
	status := operator.ConsumerStatus{State: operator.StateUnknown, Lag: operator.Unknown}
	setCounts(&status, unknownCounts)
	return status
}

func setCounts(status *operator.ConsumerStatus, counts jobs.Counts) {
	status.Waiting = counts.Waiting
	status.Blocked = counts.Blocked
	status.DeadLettered = counts.Dead
}

// newInput returns the progress of a consumer in one of the topics that it reads.
func newInput(aggregate, topic string, partitions []operator.FlowPartition) operator.ConsumerOf {
	return operator.ConsumerOf{Aggregate: aggregate, Topic: topic, Lag: TotalLag(partitions), Partitions: partitions}
}

// Followers returns the command processors that follow all partitions, by name, each with its cold stores. The scope
// must include their group.
func (m *Measurement) Followers(group string) map[string][]consumerstate.ColdStore {
	return m.state.Followers(m.groups[group].nonces)
}
