//go:build integration || full

package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/testkit/cleartext"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// TestMain makes files, runs and transactions so small that each test has several of them.
func TestMain(m *testing.M) {
	maxEventsPerFile = 4
	runBytes = 2000
	mergeWidth = 2
	spill.MemoryEntries = 2
	batchBytes = 10_000
	pgtest.Main(m)
}

// fixture is a program with a separate in-memory Kafka.
type fixture struct {
	*system
	t       *testing.T
	cluster *kfake.Cluster
	pub     *producerserver.Publisher
}

func newFixture(t *testing.T, partitions int, parts []cqrsflow.Part, settings ...string) *fixture {
	t.Helper()
	l := &fixture{t: t}
	var err error
	if l.cluster, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.BrokerConfigs(map[string]string{
		"group.initial.rebalance.delay.ms": "0",
	})); err != nil {
		t.Fatal(err)
	}

	kafkaserver.LimitByPartition(l.cluster)
	t.Cleanup(l.cluster.Close)
	s := System{Progress: func(string, int64, int64) {}, Logger: slog.New(slog.DiscardHandler)}
	s.Program, err = program.New(parts...)
	l.must(err)
	if inbound := s.Program.Feature("inbound"); inbound != nil {
		inbound.Recovery.Backup = nil // the school has an inbound topic, but these tests have no PostgreSQL
	}

	// For the same reason, the school's personal data is not encrypted.
	if feature := s.Program.Feature("personaldata"); feature != nil {
		*feature = program.Feature{Name: feature.Name}
		feature.Vault.Cipher = func(*config.Settings) (personal.Cipher, func(), error) {
			return cleartext.Cipher{}, func() {}, nil
		}
	}

	s.Settings, err = config.Load(config.Input{
		Schema: s.Program.Schema,
		Environ: append(settings,
			"CQRSFLOW_KAFKA_BROKERS="+l.cluster.ListenAddrs()[0], "CQRSFLOW_REPLICATION=1",
			fmt.Sprint("CQRSFLOW_PARTITIONS=", partitions)),
	})
	l.must(err)
	l.system, err = s.connect()
	l.must(err)
	t.Cleanup(l.client.Close)
	return l
}

func (l *fixture) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// assertError checks the category and the text of an error.
func (l *fixture) assertError(err, category error, text string) {
	l.t.Helper()
	if !errors.Is(err, category) || !strings.Contains(err.Error(), text) {
		l.t.Errorf("want %q with %q, got %v", category, text, err)
	}
}

// run runs something until stop is called, or the test ends.
func (l *fixture) run(what interface{ Run(context.Context) error }, err error) (stop func()) {
	l.t.Helper()
	l.must(err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := what.Run(ctx); err != nil {
			l.t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(stop)
	return stop
}

// startProcessor creates the topics if necessary, and runs a processor with the stores in dir.
func (l *fixture) startProcessor(dir string) (stop func()) {
	l.t.Helper()
	_, err := process.ApplyTopology(l.t.Context(), l.Settings, l.topology, l.Program.Logs)
	l.must(err)
	_, err = l.topology.Check(l.t.Context())
	l.must(err)
	l.pub, err = producerserver.NewPublisher(l.t.Context(), producerserver.PublisherConfig{
		Kafka:      l.kafka,
		Aggregates: l.Program.Names(),
		Logger:     l.Logger,
	})
	l.must(err)
	l.t.Cleanup(l.pub.Close)
	return l.run(producerserver.NewProcessor(producerserver.ProcessorConfig{
		Kafka:    l.kafka,
		Types:    l.Program.Logs,
		Dir:      dir,
		Instance: "test",
		Workers:  1,
		Cipher:   cleartext.Cipher{},
		Logger:   l.Logger,
	}))
}

// startReactor runs the program's reactor.
func (l *fixture) startReactor() (r *enginetest.Reactor, stop func()) {
	l.t.Helper()
	r, err := enginetest.NewReactor(l.Program.Reactors[0].Configure(enginetest.ReactorConfig{
		Client:                 l.kafka,
		Admin:                  l.client,
		Aggregates:             l.Program.ByName(),
		Instance:               "test",
		DeadLetterPollInterval: 10 * time.Millisecond,
		Logger:                 l.Logger,
	}))
	return r, l.run(r, err)
}

// jobsOf returns the jobs of a reactor, or none if they cannot be read.
func (l *fixture) jobsOf(r *enginetest.Reactor) (all []jobs.Job) {
	if err := r.EachJob(l.t.Context(), func(job jobs.Job) { all = append(all, job) }); err != nil {
		return nil
	}

	return all
}

// send sends a command to "[tenant/]aggregate/id" and returns its outcome.
func (l *fixture) send(id, stream string, body proto.Message) wire.Outcome {
	l.t.Helper()
	parts := strings.Split(stream, "/")
	t, _ := l.Program.Lookup(parts[len(parts)-2])
	c := wire.Command{ID: id, Type: codec.Name(body), ReturnState: true}
	c.SendTo(t.At(parts[0], event.StreamID(parts[len(parts)-1])), t.Keyed)
	data, _ := proto.Marshal(body)
	ctx, cancel := context.WithTimeout(l.t.Context(), time.Minute)
	defer cancel()
	o, err := l.pub.Do(ctx, c, t.Name, record.Protobuf, data)
	l.must(err)
	return o
}

// events returns all events, by stream and version.
func (l *fixture) events() (all []event.Envelope) {
	l.t.Helper()
	for _, log := range l.Program.Names() {
		ends, err := kafkaclient.Complete(l.admin.ListCommittedOffsets(l.t.Context(), l.topics(log).Events))
		l.must(err)
		ends.Each(func(end kadm.ListedOffset) {
			l.must(partitionlog.Read(l.t.Context(), l.client, partitionlog.Span{
				Topic:     end.Topic,
				Partition: end.Partition,
				To:        end.Offset,
			}, nil, func(r *kgo.Record) error {
				all = append(all, event.Envelope{})
				err := record.ParseEvent(r, log, nil, &all[len(all)-1])
				all[len(all)-1].Data = slices.Clone(r.Value)
				return err
			}))
		})
	}

	slices.SortStableFunc(all, func(a, b event.Envelope) int {
		return strings.Compare(a.Address().String(), b.Address().String())
	})
	return all
}

// awaitEvents waits until there are n events of a type, and returns their origins.
func (l *fixture) awaitEvents(n int, body proto.Message) (origins []string) {
	l.t.Helper()
	poll.Until(l.t, fmt.Sprint(n, " of ", codec.Name(body)), func() bool {
		origins = nil
		for _, e := range l.events() {
			if e.Type == codec.Name(body) {
				origins = append(origins, e.Origin)
			}
		}

		return len(origins) >= n
	})
	return origins
}

func (l *fixture) take(dir string) Increment {
	l.t.Helper()
	i, err := Take(l.t.Context(), l.System, dir)
	l.must(err)
	return i
}

func (l *fixture) restore(o Options) *Restored {
	l.t.Helper()
	r, err := restore(l.t.Context(), l.System, o)
	l.must(err)
	return r
}

// assertRestoreFails checks that a restore fails before it creates any topic.
func (l *fixture) assertRestoreFails(o Options, category error, text string) {
	l.t.Helper()
	_, err := restore(l.t.Context(), l.System, o)
	l.assertError(err, category, text)
	if topics, err := l.admin.ListTopics(l.t.Context()); err != nil || len(topics) > 0 {
		l.t.Fatalf("got the topics %v, %v, want none", topics.Names(), err)
	}
}

func restore(ctx context.Context, s System, o Options) (*Restored, error) {
	r := NewRestorer(s, o)
	defer r.Close()
	return r.Run(asOperator(ctx))
}

func asOperator(ctx context.Context) context.Context {
	return jobs.WithAuthor(ctx, jobs.Author{Claimed: "operator"})
}
