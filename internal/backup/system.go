package backup

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Progress is a callback that reports how much of a step is done. total is 0 while it is unknown. The callback may be
// called concurrently.
type Progress func(step string, done, total int64)

// System is an application and the settings for its servers. All fields except Local, Keys and Accounts are
// required.
type System struct {
	Program  *program.Program
	Settings *config.Settings
	Progress Progress
	Logger   *slog.Logger
	// Local is true if Kafka is embedded in the process.
	Local    bool
	Keys     KeyOptions
	Accounts AccountsOptions
}

// system is a System that is connected to Kafka.
type system struct {
	System
	kafka    []kgo.Opt // the options for creating further clients
	client   *kgo.Client
	admin    *kadm.Client
	topology *topology.Topology
	prefix   string
}

// connect creates the Kafka clients. The caller must close the result's client.
func (s System) connect() (*system, error) {
	opts, err := s.Settings.Kafka.Options()
	if err != nil {
		return nil, err
	}

	client, err := kafkaclient.New(opts...)
	if err != nil {
		return nil, err
	}

	return &system{
		System:   s,
		kafka:    opts,
		client:   client,
		admin:    kadm.NewClient(client),
		topology: s.Program.Topology(client, s.Settings),
		prefix:   s.Settings.General.Prefix,
	}, nil
}

func (s *system) topics(log string) topology.Topics { return topology.TopicsOf(s.prefix, log) }

// forConsumers returns the system as consumers see it.
func (s *system) forConsumers() consumerinfo.System {
	system := consumerinfo.System{
		Prefix: s.prefix,
		Logs:   s.Program.ByName(),
		Client: s.client,
		Kafka:  s.kafka,
		Logger: s.Logger,
	}
	if s.Settings.Has("postgres.url") {
		system.Database = new(s.Settings.Postgres.Database())
	}

	return system
}

// hasProgressInPostgres reports whether any consumer of events keeps its progress in PostgreSQL.
func (s System) hasProgressInPostgres() bool {
	return slices.ContainsFunc(s.Program.Effects(), func(c consumerinfo.Effects) bool {
		return !c.Describe().IsTransactional
	})
}

// processorGroup returns the ID of the command processors' consumer group.
func (s *system) processorGroup() string { return topology.ProcessorGroup(s.prefix) }

// offsets contains an offset for each partition of some topics.
type offsets struct{ kadm.ListedOffsets }

// of returns the offset of a partition, or 0 if the partition is not listed.
func (o offsets) of(topic string, partition int32) int64 {
	return o.ListedOffsets[topic][partition].Offset
}

// listOffsets calls list, a method of the admin client, for the commands, events and outcomes topics of all logs. With
// ListEndOffsets, the offsets include open transactions.
func (s *system) listOffsets(
	ctx context.Context,
	list func(context.Context, ...string) (kadm.ListedOffsets, error),
) (offsets, error) {
	var topics []string
	for _, log := range s.Program.Names() {
		names := s.topics(log)
		topics = append(topics, names.Commands, names.Events, names.Outcomes)
	}

	listed, err := kafkaclient.Complete(list(ctx, topics...))
	if err != nil {
		return offsets{}, fmt.Errorf("%w: list the offsets of the topics: %w", event.ErrUnavailable, err)
	}

	return offsets{listed}, nil
}

// dedupWindowStart returns the start of the deduplication window. Processors do not recognize repeats of earlier
// commands.
func (s *system) dedupWindowStart() time.Time { return time.Now().Add(-s.Settings.Processor.DedupAge) }
