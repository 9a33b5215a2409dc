//go:build full

// Package retention_test checks on real brokers that erased personal data leaves the topics of an idle partition.
package retention_test

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestMain(m *testing.M) { containers.Main(m) }

const (
	plantedName = "Quirinal"
	log         = "booking"
)

var topics = topology.TopicsOf("", log)

// clearCipher encrypts nothing, so that the test needs no PostgreSQL.
type clearCipher struct{ personal.Cipher }

func (clearCipher) Encrypt(e *event.Envelope, _ *personal.Marks) ([]byte, []personal.Key, error) {
	return e.Data, nil, nil
}

func TestIdlePartitionForgets(t *testing.T) {
	for name, options := range map[string][]containers.Option{"Kafka 4": nil, "Kafka 3": {containers.Kafka3()}} {
		t.Run(name, func(t *testing.T) {
			broker := containers.Kafka(t, append(options,
				containers.Env("KAFKA_LOG_CLEANER_BACKOFF_MS", "500"),
				containers.Env("KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS", "500"),
				containers.Env("KAFKA_LOG_INITIAL_TASK_DELAY_MS", "500"))...)
			ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
			defer cancel()
			s := &system{t: t, kafka: []kgo.Opt{kgo.SeedBrokers(broker.Brokers...)}}
			s.start(ctx)

			s.send(ctx, &hotelv1.Book{GuestId: "g-1", Contact: &hotelv1.Contact{Name: plantedName}})
			s.await(ctx, true, topics.Commands, topics.Outcomes, topics.Snapshots)
			s.send(ctx, &cqrsflowv1.Forget{Subject: "g-1"})

			const short = "10000"
			s.set(ctx, "max.compaction.lag.ms", short, topics.Snapshots)
			s.set(ctx, "retention.ms", short, topics.Commands, topics.Outcomes)
			s.await(ctx, false, topics.Commands, topics.Outcomes, topics.Snapshots)
		})
	}
}

// system is a command processor and a publisher on one partition of the hotel's bookings.
type system struct {
	t         *testing.T
	kafka     []kgo.Opt
	client    *kgo.Client
	admin     *kadm.Client
	publisher *producerserver.Publisher
}

func (s *system) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// start creates the topics, checks their lifetimes, and runs the system until the test ends.
func (s *system) start(ctx context.Context) {
	client, err := kafkaclient.New(s.kafka...)
	s.check(err)
	s.t.Cleanup(client.Close)
	s.client = client
	s.admin = kadm.NewClient(client)

	logs := []string{log}
	layout := topology.New(client, topology.Config{Partitions: 1, Replication: 1, Personal: logs}, logs)
	plan, err := layout.Plan(ctx)
	s.check(err)
	s.check(layout.Apply(ctx, &plan))
	lifetimes, err := layout.Lifetimes(ctx)
	s.check(err)
	const day = 24 * time.Hour
	for topic, want := range map[string]time.Duration{topics.Commands: 8 * day, topics.Snapshots: day} {
		if got := lifetimes[topic]; got.Max != want {
			s.t.Errorf("%s has the lifetime %+v, want %v", topic, got, want)
		}
	}

	quiet := slog.New(slog.DiscardHandler)
	proc, err := producerserver.NewProcessor(producerserver.ProcessorConfig{
		Kafka:    s.kafka,
		Types:    []*aggregates.Type{aggregates.MustTypeOf(hotel.Bookings)},
		Dir:      s.t.TempDir(),
		Instance: "test",
		Workers:  1,
		RoundAge: time.Second,
		Cipher:   clearCipher{},
		Logger:   quiet,
	})
	s.check(err)
	var running sync.WaitGroup
	running.Go(func() { _ = proc.Run(ctx) }) // Run returns nil
	s.t.Cleanup(running.Wait)

	publisherConfig := producerserver.PublisherConfig{Kafka: s.kafka, Aggregates: logs}
	s.publisher, err = producerserver.NewPublisher(ctx, publisherConfig)
	s.check(err)
	s.t.Cleanup(s.publisher.Close)
}

func (s *system) send(ctx context.Context, body proto.Message) {
	data, err := codec.Marshal(body)
	s.check(err)
	command := wire.Command{Stream: "b-1", Type: codec.Name(body), ReturnState: true}
	outcome, err := s.publisher.Do(ctx, command, log, codec.ContentTypeProtobuf, data)
	if err != nil || outcome.Kind != event.Accepted {
		s.t.Fatalf("got %+v, %v; want an accepted command", outcome, err)
	}
}

func (s *system) set(ctx context.Context, name, value string, topics ...string) {
	_, err := s.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, topics...)
	s.check(err)
}

// await waits until each topic contains the planted name, or until none does.
func (s *system) await(ctx context.Context, want bool, topics ...string) {
	for _, topic := range topics {
		for {
			found, err := s.contains(ctx, topic)
			if err == nil && found == want {
				break
			}

			if backoff.Sleep(ctx, 500*time.Millisecond) != nil {
				s.t.Fatalf("%s contains the name: %v, want %v (error: %v)", topic, found, want, err)
			}
		}
	}
}

// contains reports whether a topic contains the planted name. It fails if Kafka deletes the records meanwhile.
func (s *system) contains(ctx context.Context, topic string) (found bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	starts, err := partitionlog.Starts(ctx, s.admin, 0, topic)
	if err != nil {
		return false, err
	}

	ends, err := partitionlog.Ends(ctx, s.admin, 0, topic)
	if err != nil {
		return false, err
	}

	span := partitionlog.Span{Topic: topic, From: starts[topic], To: ends[topic]}
	err = partitionlog.Read(ctx, s.client, span, nil, func(r *kgo.Record) error {
		found = found || bytes.Contains(r.Value, []byte(plantedName))
		return nil
	})
	return found, err
}
