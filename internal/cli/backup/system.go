package backup

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/topology"
)

// Progress is told how far a step is. It may be called concurrently.
type Progress func(step string, done, total int64)

// System is a program with its servers. All fields are required.
type System struct {
	Program  *app.Program
	Settings *config.Settings
	Progress Progress
	Logger   *slog.Logger
}

// system is a System that is connected to Kafka.
type system struct {
	System
	kafka    []kgo.Opt
	client   *kgo.Client
	admin    *kadm.Client
	topology *topology.Topology
	prefix   string
}

// connect returns a system whose client must be closed.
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

func (s *system) processors() string { return s.prefix + ".processor" }

// offsets has an offset for each partition of some topics.
type offsets struct{ kadm.ListedOffsets }

func (o offsets) of(topic string, partition int32) int64 {
	return o.ListedOffsets[topic][partition].Offset
}

// list lists offsets of the commands, events and outcomes of all logs. With ListEndOffsets, they include open
// transactions.
func (s *system) list(
	ctx context.Context,
	which func(context.Context, ...string) (kadm.ListedOffsets, error),
) (offsets, error) {
	var topics []string
	for _, log := range s.Program.Names() {
		topics = append(topics, s.topics(log).Commands, s.topics(log).Events, s.topics(log).Outcomes)
	}

	listed, err := which(ctx, topics...)
	if err == nil {
		err = listed.Error()
	}
	if err != nil {
		return offsets{}, fmt.Errorf("%w: list the offsets of the topics: %w", event.ErrUnavailable, err)
	}

	return offsets{listed}, nil
}

// windowBegins returns the time before which processors have forgotten commands.
func (s *system) windowBegins() time.Time { return time.Now().Add(-s.Settings.Processor.WindowAge) }

// withStore calls f with PostgreSQL.
func (s *system) withStore(ctx context.Context, f func(*pgstore.Store) error) error {
	store, err := pgstore.Open(ctx, app.StoreConfig(s.Settings, s.Logger))
	if err != nil {
		return err
	}
	defer store.Close()
	return f(store)
}
