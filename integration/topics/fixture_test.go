//go:build integration || full

// Package topics_test runs inbound and outbound topics end to end, with the program in the folder purses.
package topics_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMain(m *testing.M) {
	testmode.SetParallelism(3)
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/topics/purses"
	containers.Main(m, containers.WithKafka(), containers.WithPostgres())
	harness.Clean()
}

// longTimeout is enough for 100,000 records on a busy machine.
const longTimeout = 10 * time.Minute

// recordCount returns the size of the workloads: CQRSFLOW_RECORDS, or 100,000.
func recordCount(t *testing.T) int {
	count, err := strconv.Atoi(cmp.Or(os.Getenv("CQRSFLOW_RECORDS"), "100000"))
	if err != nil || count < 1000 {
		t.Fatalf("CQRSFLOW_RECORDS must be a number of at least 1000: got %d, %v", count, err)
	}

	return count
}

// otherTeam owns the foreign topics.
type otherTeam struct {
	t        *testing.T
	servers  harness.Servers
	prefix   string
	producer *kgo.Client
}

func newOtherTeam(t *testing.T) *otherTeam {
	containers.Require(t)
	team := &otherTeam{
		t:      t,
		prefix: fmt.Sprintf("%stheirs%08x.", containers.PermittedPrefix, rand.Uint32()),
		servers: harness.Servers{
			Brokers:  strings.Join(containers.Kafka(t).Brokers, ","),
			Postgres: containers.Postgres(t).URL,
			Pooled:   containers.Platform("pgbouncer"),
		},
	}
	team.reconnect()
	return team
}

// reconnect replaces the producer with one that knows all partitions.
func (o *otherTeam) reconnect() { o.producer = harness.Target{Brokers: o.servers.Brokers}.Kafka(o.t) }

func (o *otherTeam) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}

func (o *otherTeam) create(topics ...string) {
	for _, topic := range topics {
		_, err := kadm.NewClient(o.producer).CreateTopic(o.t.Context(), 4, -1, nil, o.prefix+topic)
		o.must(err)
	}
}

func (o *otherTeam) grow(topic string, partitions int) {
	responses, err := kadm.NewClient(o.producer).UpdatePartitions(o.t.Context(), partitions, o.prefix+topic)
	o.must(errors.Join(err, responses.Error()))
	poll.Eventually(o.t, harness.Timeout, "the new partitions", func() error {
		o.reconnect()
		ends, err := kadm.NewClient(o.producer).ListEndOffsets(o.t.Context(), o.prefix+topic)
		if len(ends[o.prefix+topic]) != partitions {
			return errors.New("some are missing")
		}

		return errors.Join(err, ends.Error())
	})
}

// write writes records to the partitions of their keys, and sets their partitions and offsets.
func (o *otherTeam) write(topic string, records ...*kgo.Record) {
	for _, record := range records {
		record.Topic = o.prefix + topic
	}

	o.must(o.producer.ProduceSync(o.t.Context(), records...).FirstErr())
}

func (o *otherTeam) open(purses ...string) {
	var records []*kgo.Record
	for _, purse := range purses {
		records = append(records, kgo.KeyStringRecord(purse, ""))
	}

	o.write("openings", records...)
}

// creditRecord returns a record whose ID is its amount.
func creditRecord(purse string, amount int) *kgo.Record {
	return kgo.KeyStringRecord(purse, fmt.Sprintf(`{"id": "credit-%d", "amount": %[1]d}`, amount))
}

// system is an installation of the program.
type system struct {
	*harness.System
	t         *testing.T
	processes []*process
}

// newSystem returns a system whose topics do not exist yet.
func (o *otherTeam) newSystem(settings ...string) *system {
	name := fmt.Sprintf("%s%08x", containers.PermittedPrefix, rand.Uint32())
	settings = append(settings, "TOPICS="+o.prefix, "CQRSFLOW_PROCESSOR_SESSION_TIMEOUT=6s")
	return &system{System: harness.NewSystemWithoutTopics(o.t, name, o.servers, settings...), t: o.t}
}

// process is a process that can be started again.
type process struct {
	*harness.Process
	name, ops, api string
	start          func()
}

// serve starts a process with the roles. Unlike harness.System.Serve, it supports several with the role "api".
func (s *system) serve(roles string) *process {
	ops := harness.FreeAddr(s.t)
	public := harness.FreeAddr(s.t)
	p := &process{name: fmt.Sprint("process-", len(s.processes)), ops: "http://" + ops, api: "http://" + public}
	args := []string{
		"serve", "--roles", roles, "--ops", ops, "--http", public, "--data", s.t.TempDir(),
		"--processor-instance", p.name,
	}
	p.start = func() {
		p.Process = harness.Start(s.t, p.name, s.Settings, args...)
		// Unlike harness.AwaitReady, this accepts a process that is ready without an optional part.
		poll.Eventually(s.t, harness.Timeout, p.name+" becomes ready", func() error {
			return harness.Target{API: p.ops}.Get(s.t.Context(), "/readyz", func([]byte) error { return nil })
		})
	}
	p.start()
	s.processes = append(s.processes, p)
	return p
}

// operator returns the addresses of the first process.
func (s *system) operator() harness.Target {
	first := s.processes[0]
	addresses := []string{"CQRSFLOW_SERVER=" + first.api, "CQRSFLOW_OPS_URL=" + first.ops}
	return harness.Target{API: first.api, Settings: slices.Concat(s.Settings, addresses)}
}

// status returns the status of an inbound, as the first process reports it.
func (s *system) status(inbound string) (status operator.ConsumerStatus, err error) {
	path := "/v1/pipeline/consumers?consumer=" + inbound
	err = harness.Target{API: s.processes[0].ops}.Get(s.t.Context(), path, func(body []byte) error {
		var list operator.ConsumerList
		if err := json.Unmarshal(body, &list); err != nil {
			return err
		}

		status = list.Items[0]
		return nil
	})
	return status, err
}

// await waits until the status of an inbound satisfies a condition.
func (s *system) await(
	inbound, description string,
	condition func(operator.ConsumerStatus) bool,
) (status operator.ConsumerStatus) {
	s.t.Helper()
	poll.Eventually(s.t, longTimeout, inbound+": "+description, func() (err error) {
		status, err = s.status(inbound)
		if err == nil && !condition(status) {
			return fmt.Errorf("got %+v with %+v", status, *status.Inbound)
		}

		return err
	})
	return status
}

// awaitRead waits until an inbound has read its whole topic, and has the given number of waiting records.
func (s *system) awaitRead(inbound string, waiting int) {
	s.t.Helper()
	s.await(inbound, fmt.Sprintf("no lag, and %d waiting records", waiting), func(status operator.ConsumerStatus) bool {
		return len(status.Inbound.Partitions) > 0 && status.Lag == 0 && status.Waiting == waiting
	})
}
