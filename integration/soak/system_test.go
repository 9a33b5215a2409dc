//go:build integration || full

package soak_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	inboundTopic  = "bank.payments"
	outboundTopic = "public.enrolments"
	cardSecret    = "shared with the provider"

	firstRelease  = "SOAK_RELEASE=1"
	secondRelease = "SOAK_RELEASE=2"
)

// boundary is the program's consistency boundary.
const boundary = "school"

// logs are the boundary, and the aggregate types outside it.
var logs = []string{boundary, "rate", "order"}

// settings apply to all processes and subcommands.
var settings = []string{
	harness.PersonalDataKeys,
	"CQRSFLOW_PRINCIPAL_KEYS=a:" + base64.StdEncoding.EncodeToString(make([]byte, 32)),
	"CQRSFLOW_POLICY_MODE=enforce",
	"CQRSFLOW_START_WAIT=2m",
	"SCHOOL_CARD_SECRET=" + cardSecret,
	// The default cache would fill during the whole run, which looks like a leak.
	"CQRSFLOW_PROCESSOR_CACHE_BYTES=2MiB",
	// With the default, this load would cause few snapshot rounds, and few takeovers would use a snapshot.
	"CQRSFLOW_PROCESSOR_SNAPSHOT_EVENTS=1000",
}

// system is the program in two processes, each with all roles.
type system struct {
	*harness.System
	kafka    *containers.KafkaServer
	postgres *containers.PostgresServer
	// tenants has a tenant for each partition, so that every fault affects some tenant.
	tenants []string
	// Both processes are frozen, but only the victim is killed. A leak therefore accumulates in the survivor.
	survivor, victim *process
}

func newSystem(t *testing.T) *system {
	containers.Require(t)
	harness.Binary(t) // builds the program before the brokers take the CPU
	s := &system{kafka: containers.Kafka(t, containers.ThreeBrokers()), postgres: containers.Postgres(t)}
	servers := harness.Servers{Brokers: strings.Join(s.kafka.Brokers, ","), Postgres: s.postgres.URL}
	s.System = harness.NewSystem(t, servers, settings...)
	for n := 0; len(s.tenants) < harness.Partitions; n++ {
		if name := fmt.Sprint("org", n); topology.PartitionOf(name, harness.Partitions) == int32(len(s.tenants)) {
			s.tenants = append(s.tenants, name)
		}
	}

	const partitions, replicas = 2, 3
	for _, topic := range []string{inboundTopic, outboundTopic} {
		_, err := kadm.NewClient(s.Kafka(t)).CreateTopic(t.Context(), partitions, replicas, nil, topic)
		require.NoError(t, err)
	}

	s.survivor = newProcess(t, "survivor", s.Settings)
	s.victim = newProcess(t, "victim", s.Settings)
	s.Settings = append(s.Settings, "CQRSFLOW_SERVER="+s.survivor.API, "CQRSFLOW_OPS_URL="+s.survivor.Ops)
	for _, p := range s.processes() {
		p.start(t, firstRelease)
	}

	s.awaitHealthy(t)
	return s
}

func (s *system) processes() []*process { return []*process{s.survivor, s.victim} }

// awaitHealthy waits until both processes are ready, and each decides the commands of half of the partitions.
func (s *system) awaitHealthy(t *testing.T) {
	t.Helper()
	for _, p := range s.processes() {
		p.awaitReady(t)
	}

	harness.AwaitBalanced(t, &s.survivor.Role, &s.victim.Role)
}

func (s *system) checkNoDeadLetters(t *testing.T) {
	var pipeline struct {
		Consumers []struct {
			Name        string
			DeadLetters int
		}
	}
	harness.Target{API: s.survivor.API}.Do(t, "GET", "/v1/pipeline", "").Decode(t, &pipeline)
	require.NotEmpty(t, pipeline.Consumers)
	for _, consumer := range pipeline.Consumers {
		assert.Zero(t, consumer.DeadLetters, "dead letters of %s", consumer.Name)
	}
}

func (s *system) stop(t *testing.T) {
	for _, p := range s.processes() {
		p.Terminate(t)
	}
}

// process is the program inside a service with its own login. It keeps its addresses and its data across restarts.
type process struct {
	harness.Role
	name     string
	settings []string
}

func newProcess(t *testing.T, name string, settings []string) *process {
	opsAddr := harness.FreeAddr(t)
	return &process{
		Role:     harness.Role{API: "http://" + harness.FreeAddr(t), Ops: "http://" + opsAddr},
		name:     name,
		settings: slices.Concat(settings, []string{"CQRSFLOW_OPS_ADDR=" + opsAddr, "CQRSFLOW_DATA=" + t.TempDir()}),
	}
}

func (p *process) start(t *testing.T, release string) {
	t.Helper()
	environment := slices.Concat(p.settings, []string{release})
	p.Process = harness.Start(t, p.name, environment, "run", strings.TrimPrefix(p.API, "http://"))
}

// awaitReady waits until all parts of the process are ready.
func (p *process) awaitReady(t *testing.T) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, p.name+" becomes ready", func() error {
		require.True(t, p.Running(), "%s has ended", p.name)
		return p.checkReady(t.Context())
	})
}

// checkReady returns an error unless the process and its parts are ready.
func (p *process) checkReady(ctx context.Context) error {
	return harness.Target{API: p.Ops}.Get(ctx, "/readyz", func(body []byte) error {
		var readiness ops.Readiness
		if err := json.Unmarshal(body, &readiness); err != nil {
			return err
		}

		for _, part := range readiness.Parts {
			if part.Waiting {
				return fmt.Errorf("%s of %s is not ready: %s", part.Name, p.name, part.Reason)
			}
		}

		return nil
	})
}
