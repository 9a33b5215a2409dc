package monitor

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/topology"
)

// readings are the data that one measurement reads from PostgreSQL and Kafka.
type readings struct {
	// progress and deadLetters describe the projections.
	progress    []pgstore.Progress
	deadLetters []pgstore.DeadLetteredStream
	// ends are the end offsets of all topics.
	ends kadm.ListedOffsets
	// groups are the consumer groups by ID.
	groups map[string]group
	// offsets are the committed offsets of the command processor and the reactors, whose progress is in Kafka.
	offsets kadm.FetchOffsetsResponses
}

// measure reads the current state from PostgreSQL and Kafka, and builds the status. The caller must hold mu.
func (m *Monitor) measure(ctx context.Context) (*api.PipelineStatus, error) {
	data := &readings{}
	if err := m.readProgress(ctx, data); err != nil {
		return nil, err
	}

	if err := m.readGroups(ctx, data); err != nil {
		return nil, err
	}

	status := &api.PipelineStatus{Time: time.Now().UTC()}
	for _, log := range m.logs {
		status.Aggregates = append(status.Aggregates, m.aggregateStatus(ctx, data, log.Name))
	}

	for i := range m.consumers.Projections {
		status.Consumers = append(status.Consumers, m.projectionStatus(ctx, data, &m.consumers.Projections[i]))
	}

	inbounds, err := m.inboundStatuses(ctx)
	if err != nil {
		return nil, err
	}

	status.Consumers = append(status.Consumers, inbounds...)
	m.refreshReactors(ctx)
	for _, reactor := range m.consumers.Reactors {
		status.Consumers = append(status.Consumers, m.reactorStatus(ctx, data, reactor))
	}

	m.addTotals(status, data.ends)
	return status, nil
}

// inboundStatuses measures the inbound topics concurrently, because each may have to wait for a timeout.
func (m *Monitor) inboundStatuses(ctx context.Context) ([]api.Consumer, error) {
	statuses := make([]api.Consumer, len(m.consumers.Inbounds))
	var reads errgroup.Group
	for i, inbound := range m.consumers.Inbounds {
		reads.Go(func() (err error) {
			statuses[i], err = inbound.Status(ctx)
			return err
		})
	}

	return statuses, reads.Wait()
}

func (m *Monitor) topicsOf(aggregate string) topology.Topics {
	return topology.TopicsOf(m.consumers.Prefix, aggregate)
}

// readProgress reads the progress and the dead letters of the projections, and the end offsets, concurrently.
func (m *Monitor) readProgress(ctx context.Context, data *readings) error {
	var topics []string
	for _, log := range m.logs {
		names := m.topicsOf(log.Name)
		topics = append(topics, names.Commands, names.Events, names.Outcomes)
	}

	reads, ctx := errgroup.WithContext(ctx)
	reads.Go(func() (err error) {
		data.progress, err = m.consumers.Store.Progress(ctx)
		return err
	})
	reads.Go(func() (err error) {
		data.deadLetters, err = m.consumers.Store.DeadLetteredStreams(ctx, maxListedStreams)
		return err
	})
	reads.Go(func() (err error) {
		data.ends, err = m.consumers.Kafka.ListCommittedOffsets(ctx, topics...)
		if err != nil {
			return fmt.Errorf("%w: list the ends of the log: %w", event.ErrUnavailable, err)
		}

		return nil
	})
	return reads.Wait()
}

// readGroups reads the members of all consumer groups, and the offsets of the groups whose progress is in Kafka.
func (m *Monitor) readGroups(ctx context.Context, data *readings) error {
	var projectionGroups []string
	for _, progress := range data.progress {
		id := runner.GroupID(m.consumers.Prefix, progress.Projection, progress.Version)
		projectionGroups = append(projectionGroups, id)
	}

	slices.Sort(projectionGroups)
	projectionGroups = slices.Compact(projectionGroups)

	offsetGroups := []string{m.commandGroup}
	for _, reactor := range m.consumers.Reactors {
		offsetGroups = append(offsetGroups, m.reactorGroup(reactor.Name()))
	}

	groups, err := describeGroups(ctx, m.consumers.Kafka, slices.Concat(projectionGroups, offsetGroups))
	if err != nil {
		return err
	}

	data.groups = groups
	data.offsets = m.consumers.Kafka.FetchManyOffsets(ctx, offsetGroups...)
	for _, id := range offsetGroups {
		if err := data.offsets[id].Err; consumeradmin.GroupUnavailable(err) {
			return fmt.Errorf("%w: read the offsets of the consumer group %s: %w", event.ErrUnavailable, id, err)
		}
	}

	return nil
}

// reactorGroup returns the ID of a reactor's consumer group.
func (m *Monitor) reactorGroup(name string) string {
	return runner.GroupID(m.consumers.Prefix, name, consumeradmin.ReactorVersion)
}

// aggregateStatus returns the statistics of an aggregate type's commands, and the lag of the command processor.
func (m *Monitor) aggregateStatus(ctx context.Context, data *readings, aggregate string) api.AggregateFlow {
	stats := m.commands.Of(aggregate)
	partitions := m.lags.ofGroup(ctx, data, m.commandGroup, m.topicsOf(aggregate).Commands)
	status := api.AggregateFlow{
		Aggregate:          aggregate,
		Commands:           stats.Commands,
		Events:             stats.Events,
		Minute:             stats.Minute,
		P50:                stats.P50.Seconds(),
		P99:                stats.P99.Seconds(),
		Unsuccessful:       stats.Unsuccessful,
		LatestUnsuccessful: []api.UnsuccessfulCommand{},
		Partitions:         partitions,
		Waiting:            totalLag(partitions),
	}
	for i := range stats.LatestUnsuccessful {
		outcome := &stats.LatestUnsuccessful[i]
		unsuccessful := api.UnsuccessfulCommandOf(outcome)
		unsuccessful.Stream = string(outcome.Address().Key()) // The status names a stream by its key in this log.
		status.LatestUnsuccessful = append(status.LatestUnsuccessful, unsuccessful)
	}

	return status
}

// projectionStatus returns the status of a projection, whose progress is in PostgreSQL.
func (m *Monitor) projectionStatus(
	ctx context.Context,
	data *readings,
	projection *consumeradmin.Projection,
) api.Consumer {
	status := api.Consumer{
		Name:        projection.Runner.Name,
		Kind:        string(projection.Kind),
		Rebuildable: projection.Kind != consumeradmin.Subscriber,
		Reads:       []api.ConsumerOf{},
	}

	// A partition's lag is the sum over its sources, events and outcomes.
	byAggregate := map[string]map[int32]api.FlowPartition{}
	for _, progress := range data.progress {
		if progress.Projection != status.Name {
			continue
		}

		topic := sourceTopic(topology.TopicsOf(projection.Runner.Prefix, progress.Aggregate), progress.Source)
		end, _ := data.ends.Lookup(topic, progress.Partition)
		if progress.State == rebuild.Building {
			if status.Rebuild == nil {
				status.Rebuild = &api.Rebuild{Version: progress.Version}
			}

			status.Rebuild.Done += min(progress.Next, end.Offset)
			status.Rebuild.Total += end.Offset
			continue
		}

		group := data.groups[runner.GroupID(projection.Runner.Prefix, status.Name, progress.Version)]
		status.Running = group.hasMembers
		// The aggregate is empty if the version has no checkpoints yet.
		if progress.Aggregate == "" {
			continue
		}

		if byAggregate[progress.Aggregate] == nil {
			byAggregate[progress.Aggregate] = map[int32]api.FlowPartition{}
		}

		key := groupPartition{group: group.id, topic: topic, partition: progress.Partition}
		partition := byAggregate[progress.Aggregate][progress.Partition]
		partition.Partition = progress.Partition
		partition.Owner = cmp.Or(partition.Owner, group.owners[topic][progress.Partition])
		partition.Lag += m.lags.count(ctx, key, progress.Next, end.Offset)
		byAggregate[progress.Aggregate][progress.Partition] = partition
	}

	for _, log := range m.logs {
		partitions := slices.SortedFunc(maps.Values(byAggregate[log.Name]), comparePartitions)
		if len(partitions) > 0 {
			status.Reads = append(status.Reads, newInput(log.Name, partitions))
		}
	}

	for _, stream := range data.deadLetters {
		if stream.Projection != status.Name {
			continue
		}

		status.DeadLettered = stream.All
		status.Streams = append(status.Streams, api.DeadLetteredStream{
			Aggregate: stream.Aggregate,
			Stream:    string(stream.Stream),
			Events:    stream.Events,
			Reason:    stream.Reason,
			Since:     stream.Since.UTC(),
			Retry:     stream.Retry,
		})
	}

	return status
}

// sourceTopic returns the topic of a source, or "" for a version that has no checkpoints yet.
func sourceTopic(topics topology.Topics, source runner.Source) string {
	switch source {
	case runner.Events:
		return topics.Events
	case runner.Outcomes:
		return topics.Outcomes
	default:
		return ""
	}
}

// reactorStatus returns the status of a reactor or an outbound topic, whose progress is in Kafka.
func (m *Monitor) reactorStatus(ctx context.Context, data *readings, reactor *reactors.Reactor) api.Consumer {
	name := reactor.Name()
	groupID := m.reactorGroup(name)
	status := api.Consumer{
		Name:         name,
		Kind:         "reactor",
		Running:      data.groups[groupID].hasMembers,
		Streams:      m.reactorDeadLetters[name],
		DeadLettered: len(m.reactorDeadLetters[name]),
	}
	if reactor.Topic() != "" {
		status.Kind = "outbound"
		status.Topic = reactor.Topic()
		status.Problem = m.reactorProblems[name]
	}

	for _, log := range m.logs {
		topic := m.topicsOf(log.Name).Events
		if _, readsTopic := data.offsets[groupID].Fetched[topic]; readsTopic {
			partitions := m.lags.ofGroup(ctx, data, groupID, topic)
			status.Reads = append(status.Reads, newInput(log.Name, partitions))
		}
	}

	return status
}

// newInput returns the progress of a consumer in one of the logs that it reads.
func newInput(aggregate string, partitions []api.FlowPartition) api.ConsumerOf {
	return api.ConsumerOf{Aggregate: aggregate, Lag: totalLag(partitions), Partitions: partitions}
}

// addTotals sets each consumer's total lag, its rate since the last measurement, and the delay until its data can be
// read. It also shortens the lists of dead-lettered streams.
func (m *Monitor) addTotals(status *api.PipelineStatus, ends kadm.ListedOffsets) {
	processed := map[string]int64{}
	for i := range status.Consumers {
		consumer := &status.Consumers[i]
		for _, input := range consumer.Reads {
			consumer.Lag += input.Lag
			for _, end := range ends[m.topicsOf(input.Aggregate).Events] {
				processed[consumer.Name] += end.Offset
			}
		}

		processed[consumer.Name] -= consumer.Lag
		if consumer.Inbound != nil {
			processed[consumer.Name] = consumer.Inbound.Read
		}

		if m.last != nil {
			if elapsed := status.Time.Sub(m.last.Time); elapsed < maxRateInterval {
				records := processed[consumer.Name] - m.processed[consumer.Name]
				consumer.Rate = max(0, float64(records)/elapsed.Seconds())
			}
		}

		delay := m.visibility.Of(consumer.Name)
		consumer.P50 = delay.P50.Seconds()
		consumer.P99 = delay.P99.Seconds()

		listed := min(len(consumer.Streams), maxListedStreams)
		consumer.Streams = append([]api.DeadLetteredStream{}, consumer.Streams[:listed]...)
	}

	m.processed = processed
}

// refreshReactors reads the dead letters and problems of the reactors from Kafka, at most once per
// reactorRefreshInterval. If a read fails, the reactor keeps its previous values.
func (m *Monitor) refreshReactors(ctx context.Context) {
	if time.Since(m.reactorsReadAt) < reactorRefreshInterval {
		return
	}

	m.reactorsReadAt = time.Now()

	// The earlier steps of the measurement may have used up its timeout.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), measureTimeout)
	defer cancel()

	for _, reactor := range m.consumers.Reactors {
		streams, err := deadLetteredStreams(ctx, reactor)
		if err != nil {
			m.consumers.Log.Warn("cannot read the dead letters of a reactor", "reactor", reactor.Name(), "error", err)
			continue
		}

		m.reactorDeadLetters[reactor.Name()] = streams
		problem, err := reactor.Problem(ctx, m.consumers.Kafka)
		if err != nil {
			m.consumers.Log.Warn("cannot read the state of an outbound topic", "outbound", reactor.Name(), "error", err)
			continue
		}

		m.reactorProblems[reactor.Name()] = problem
	}
}

// deadLetteredStreams returns the dead letters of a reactor, grouped by stream and sorted by aggregate and stream.
func deadLetteredStreams(ctx context.Context, reactor *reactors.Reactor) ([]api.DeadLetteredStream, error) {
	letters, err := reactor.DeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	byStream := map[string]*api.DeadLetteredStream{}
	for _, letter := range letters {
		key := letter.Aggregate + "/" + string(letter.Stream)
		if byStream[key] == nil && !letter.Dropped {
			byStream[key] = &api.DeadLetteredStream{
				Aggregate: letter.Aggregate,
				Stream:    string(letter.Stream),
				Reason:    letter.Reason,
				Since:     letter.DeadLetteredAt.UTC(),
				Retry:     letter.Retry,
			}
		}

		if byStream[key] != nil {
			byStream[key].Events++
		}
	}

	var streams []api.DeadLetteredStream
	for _, key := range slices.Sorted(maps.Keys(byStream)) {
		streams = append(streams, *byStream[key])
	}

	return streams, nil
}
