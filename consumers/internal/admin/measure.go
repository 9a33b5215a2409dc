package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxListedKeys is how many failing keys are listed for each subscriber.
const maxListedKeys = 20

// Scope says what to measure.
type Scope struct {
	Consumers []Consumer
	// Groups are further consumer groups, for Measurement.Lag.
	Groups []string
	// IsFresh forbids results that are a few seconds old.
	IsFresh bool
}

// Measurement contains what the statuses of consumers need from PostgreSQL and Kafka. It is read with a few requests
// for all consumers together.
type Measurement struct {
	Scope
	// Ends are the end offsets of the topics of all logs.
	Ends kadm.ListedOffsets

	admin *Admin
	state *consumerstate.State
	// These fields describe the stored consumers.
	progress      []postgres.Progress
	readModelJobs map[string]jobs.Counts
	// groups are the consumer groups that have members while their consumers run, by ID.
	groups  map[string]group
	offsets kadm.FetchOffsetsResponses
}

// Measure reads the current state from PostgreSQL and Kafka.
func (a *Admin) Measure(ctx context.Context, scope Scope) (*Measurement, error) {
	if a.States == nil {
		return nil, errNoKafka
	}

	m := &Measurement{Scope: scope, admin: a}
	reads, readCtx := errgroup.WithContext(ctx)
	reads.Go(func() error { return m.readStore(readCtx) })
	reads.Go(func() error { return m.readEnds(readCtx) })
	reads.Go(func() (err error) {
		m.state, err = a.States.Read(readCtx)
		return err
	})
	if err := reads.Wait(); err != nil {
		return nil, err
	}

	return m, m.readGroups(ctx)
}

// readStore reads the progress before the jobs, because events move in that direction.
func (m *Measurement) readStore(ctx context.Context) (err error) {
	isStored := func(c Consumer) bool {
		_, ok := c.(*Versioned)
		return ok
	}
	if !slices.ContainsFunc(m.Consumers, isStored) {
		return nil
	}

	store := m.admin.Store
	if m.progress, err = store.Progress(ctx); err != nil {
		return err
	}

	m.readModelJobs, err = store.CountJobs(ctx)
	return err
}

// readEnds fails if the end of any partition is unknown. That partition would look empty, and its unread events like
// finished work. A missing topic is no error, because operators need the statuses after the loss of a topic.
func (m *Measurement) readEnds(ctx context.Context) (err error) {
	var topics []string
	for _, log := range m.admin.Logs {
		names := m.topicsOf(log)
		topics = append(topics, names.Commands, names.Events, names.Outcomes)
	}

	if m.Ends, err = m.admin.Kafka.ListCommittedOffsets(ctx, topics...); err != nil {
		return fmt.Errorf("%w: list the ends of the log: %w", event.ErrUnavailable, err)
	}

	for topic, ends := range m.Ends {
		for partition, end := range ends {
			if end.Err != nil && !errors.Is(end.Err, kerr.UnknownTopicOrPartition) {
				return fmt.Errorf("%w: list the end of %s/%d: %w", event.ErrUnavailable, topic, partition, end.Err)
			}
		}
	}

	return nil
}

// readGroups reads the members of all consumer groups, and the offsets of the groups whose progress is in Kafka.
func (m *Measurement) readGroups(ctx context.Context) (err error) {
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
	if m.groups, err = describeGroups(ctx, m.admin.Kafka, slices.Compact(ids)); err != nil {
		return err
	}

	m.offsets = m.admin.Kafka.FetchManyOffsets(ctx, withOffsets...)
	for _, id := range withOffsets {
		if err := m.offsets[id].Err; groupUnavailable(err) {
			return fmt.Errorf("%w: read the offsets of the consumer group %s: %w", event.ErrUnavailable, id, err)
		}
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

// Lag returns the lag in each partition of a topic, for a consumer group whose progress is in Kafka.
func (m *Measurement) Lag(ctx context.Context, groupID, topic string) []operator.FlowPartition {
	partitions := []operator.FlowPartition{}
	for number, end := range m.Ends[topic] {
		var next int64
		if committed, ok := m.offsets[groupID].Fetched.Lookup(topic, number); ok {
			next = max(0, committed.At)
		}

		key := groupPartition{group: groupID, topic: topic, partition: number}
		partitions = append(partitions, operator.FlowPartition{
			Partition: number,
			Owner:     m.groups[groupID].owners[topic][number],
			Lag:       m.admin.lags.count(ctx, m.admin.Client, key, next, end.Offset),
		})
	}

	slices.SortFunc(partitions, comparePartitions)
	return partitions
}

// Statuses returns the statuses of the consumers in the scope. It measures them concurrently, because each may have to
// wait for a timeout.
func (m *Measurement) Statuses(ctx context.Context) ([]operator.ConsumerStatus, error) {
	statuses := make([]operator.ConsumerStatus, len(m.Consumers))
	var reads errgroup.Group
	for i, consumer := range m.Consumers {
		reads.Go(func() (err error) {
			statuses[i], err = consumer.Status(ctx, m)
			m.complete(consumer, &statuses[i])
			statuses[i].Refused = m.countRefused(ctx, consumer)
			return err
		})
	}

	return statuses, reads.Wait()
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
		status.Lag += input.Lag
	}

	if pause, isPaused := m.state.Pauses[status.Name]; isPaused {
		status.Pause = &pause
		status.MayRepeat = describeRepetitions(*status)
	} else {
		status.Problem = cmp.Or(status.Problem, m.state.Problem(status.Name))
	}

	switch {
	case !slices.Contains(m.admin.Names, status.Name):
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

func setCounts(status *operator.ConsumerStatus, counts jobs.Counts) {
	status.Waiting = counts.Waiting
	status.Blocked = counts.Blocked
	status.DeadLettered = counts.Dead
}

// newInput returns the progress of a consumer in one of the logs that it reads.
func newInput(aggregate string, partitions []operator.FlowPartition) operator.ConsumerOf {
	return operator.ConsumerOf{Aggregate: aggregate, Lag: TotalLag(partitions), Partitions: partitions}
}

// Followers returns the command processors that follow all partitions, by name, each with its cold stores. The scope
// must include their group.
func (m *Measurement) Followers(group string) map[string][]consumerstate.ColdStore {
	return m.state.Followers(m.groups[group].nonces)
}
