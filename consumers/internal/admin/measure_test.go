package admin

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

// measureLog measures a projection at the start of the log "order", and a consumer group without offsets.
func measureLog(t *testing.T, kafka *logtest.Log, logs ...string) *Measurement {
	t.Helper()
	admin := &Admin{Logs: logs, Names: []string{"orders"}, Client: kafka.Admin, Kafka: kadm.NewClient(kafka.Admin)}
	orders := admin.NewVersioned(consumerinfo.Projection, nil, runner.Config{Name: "orders"})
	m := &Measurement{admin: admin, state: &consumerstate.State{}}
	m.Scope = Scope{Consumers: []Consumer{orders}, Groups: []string{"other"}, StepTimeout: ListingStepTimeout}
	for partition := range kafka.Partitions {
		m.progress = append(m.progress, postgres.Progress{
			Consumer: "orders", Version: 1, State: operator.VersionActive,
			Aggregate: "order", Source: readmodel.Events, Partition: partition,
		})
	}

	m.readEnds(t.Context())
	m.readGroups(t.Context())
	return m
}

func TestAPartitionWithoutAnEndDoesNotLookEmpty(t *testing.T) {
	events := topology.TopicsOf("", "order").Events
	for name, fault := range map[string]kfake.Fault{
		"it has no leader": {Keys: []kmsg.Key{kmsg.Metadata}, Err: kerr.LeaderNotAvailable},
		"its leader fails": {Keys: []kmsg.Key{kmsg.ListOffsets}, Err: kerr.UnknownServerError},
	} {
		t.Run(name, func(t *testing.T) {
			kafka := logtest.New(t, 2, "order")
			fault.Topic = events
			fault.Partitions = []int32{1}
			fault.Count = -1
			kafka.Cluster.Fault(fault)
			m := measureLog(t, kafka, "order")

			want := []operator.FlowPartition{
				{Partition: 0},
				{Partition: 1, End: operator.Unknown, Lag: operator.Unknown},
			}
			status := m.Statuses(t.Context())[0]
			assert.Equal(t, want, status.Reads[0].Partitions)
			assert.EqualValues(t, operator.Unknown, status.Lag)
			assert.Contains(t, status.Unknown, events+"/1")
			assert.Equal(t, operator.StateStopped, status.State)

			partitions, err := m.Lag(t.Context(), "other", events)
			require.ErrorIs(t, err, event.ErrUnavailable)
			assert.Equal(t, want, partitions)
			assert.Error(t, m.checkComplete())
		})
	}
}

func TestAConsumerWithoutPositionsNamesItsLogs(t *testing.T) {
	for name, progressErr := range map[string]error{"it has never run": nil, "PostgreSQL is down": assert.AnError} {
		t.Run(name, func(t *testing.T) {
			admin := &Admin{Logs: []string{"customer", "order"}, Names: []string{"search"}}
			cfg := runner.Config{Name: "search", Aggregates: map[string]*aggregates.Type{"order": {}}}
			m := &Measurement{admin: admin, state: &consumerstate.State{}, progressErr: progressErr}
			m.Consumers = []Consumer{admin.NewVersioned(consumerinfo.Index, nil, cfg)}

			want := operator.ConsumerOf{Aggregate: "order", Topic: "cqrsflow.order.events", Lag: operator.Unknown}
			want.Partitions = []operator.FlowPartition{}
			assert.Equal(t, []operator.ConsumerOf{want}, m.Statuses(t.Context())[0].Reads)
		})
	}
}

func TestAStatusHasTheOffsetsOfEachTopic(t *testing.T) {
	topics := topology.TopicsOf("", "order")
	m := measureLog(t, logtest.New(t, 1, "order"), "order")
	events := postgres.Progress{
		Consumer: "orders", Version: 3, SchemaVersion: 7, State: operator.VersionActive,
		Aggregate: "order", Source: readmodel.Events, Next: 40,
	}
	outcomes := events
	outcomes.Source = readmodel.Outcomes
	outcomes.Next = 5
	building := events
	building.Version = 4
	building.State = operator.VersionBuilding
	m.progress = []postgres.Progress{outcomes, events, building}
	m.Ends = kadm.ListedOffsets{topics.Events: {0: {Offset: 1000}}, topics.Outcomes: {0: {Offset: 5}}}
	group := consumerinfo.GroupID("", "orders", 3)

	status := m.Statuses(t.Context())[0]

	assert.Equal(t, group, status.Group)
	assert.Equal(t, 3, status.Version)
	assert.Equal(t, 7, status.SchemaVersion)
	assert.Equal(t, []operator.ConsumerOf{
		{
			Aggregate: "order", Topic: topics.Events, Lag: 960,
			Partitions: []operator.FlowPartition{{Offset: 40, End: 1000, Lag: 960}},
		},
		{Aggregate: "order", Topic: topics.Outcomes, Partitions: []operator.FlowPartition{{Offset: 5, End: 5}}},
	}, status.Reads)
}

func TestAPartitionWithoutACheckpointHasALag(t *testing.T) {
	m := measureLog(t, logtest.New(t, 2, "order"), "order")
	m.Consumers[0].(*Versioned).Runner.Aggregates = map[string]*aggregates.Type{"order": {}}
	m.progress = m.progress[:1]
	m.Ends[topology.TopicsOf("", "order").Events][1] = kadm.ListedOffset{Offset: 500}

	status := m.Statuses(t.Context())[0]

	assert.Equal(t, []operator.FlowPartition{{}, {Partition: 1, End: 500, Lag: 500}}, status.Reads[0].Partitions)
	assert.EqualValues(t, 500, status.Lag)
}

func TestAMissingTopicDoesNotHideTheOthers(t *testing.T) {
	m := measureLog(t, logtest.New(t, 2, "order"), "order", "deleted")
	assert.Zero(t, m.Statuses(t.Context())[0].Lag)

	partitions, err := m.Lag(t.Context(), "other", topology.TopicsOf("", "deleted").Events)
	require.Error(t, err)
	assert.EqualValues(t, operator.Unknown, TotalLag(partitions))
}

func TestAGroupWithoutACoordinatorDoesNotLookStopped(t *testing.T) {
	kafka := logtest.New(t, 1, "order")
	kafka.Cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeGroups, kmsg.OffsetFetch}, Count: -1})
	m := measureLog(t, kafka, "order")

	status := m.Statuses(t.Context())[0]
	assert.Equal(t, operator.StateUnknown, status.State)
	assert.True(t, status.Running, "a seek must not rely on a stop")
	assert.Zero(t, status.Lag, "the checkpoints are in PostgreSQL")

	partitions, err := m.Lag(t.Context(), "other", topology.TopicsOf("", "order").Events)
	require.Error(t, err)
	want := operator.FlowPartition{Owner: operator.UnknownOwner, Offset: operator.Unknown, Lag: operator.Unknown}
	assert.Equal(t, []operator.FlowPartition{want}, partitions)
}

func TestAConsumerWithoutAPositionHasNotCaughtUp(t *testing.T) {
	m := measureLog(t, logtest.New(t, 1, "order"), "order")
	m.progress = []postgres.Progress{{Consumer: "orders", Version: 1, State: operator.VersionActive}}
	assert.EqualValues(t, operator.Unknown, m.Statuses(t.Context())[0].Lag)
}

func TestNothingIsKnownOfAReadModelWithoutPostgreSQL(t *testing.T) {
	m := measureLog(t, logtest.New(t, 1, "order"), "order")
	m.progressErr = errors.New("no database")

	status := m.Statuses(t.Context())[0]
	assert.Equal(t, operator.StateUnknown, status.State)
	assert.EqualValues(t, operator.Unknown, status.Lag)
	assert.Equal(t, operator.Unknown, status.DeadLettered)
	assert.Equal(t, "no database", status.Unknown)
}
