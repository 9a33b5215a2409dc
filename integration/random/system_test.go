//go:build integration || full

package random_test

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/topology"
)

// partitions is the number of partitions of each topic, except for those of the payouts.
const partitions = 2

// shortWindowAge is the age at which a command may leave the deduplication window, in the plans with a short window.
const shortWindowAge = 2 * time.Second

// sessionTimeout is how long a process can be frozen before it loses its partitions. Brokers accept no shorter timeout.
const sessionTimeout = 6 * time.Second

// variant is what distinguishes the program of a run from that of other runs.
type variant struct {
	hasShortWindow bool
	isKeyed        bool
	hasFollowers   bool
	isMeasured     bool
	// mutant names a planted fault, or is empty.
	mutant string
}

// deployment contains the settings that operators change.
type deployment struct {
	// prefix changes with each restore. formerPrefixes are those of the lost systems, whose topics still exist.
	prefix         string
	formerPrefixes []string
	// release is the one that runs, or that is being rolled out. newest has the highest versions so far.
	release, newest release
	// wrappingKeys has the current key first.
	wrappingKeys []string
}

// payoutPartitions returns the number of partitions of the payouts. It differs from that of the other log, and each
// restore changes it.
func (d deployment) payoutPartitions() int {
	counts := []int{partitions + 1, partitions - 1}
	return counts[len(d.formerPrefixes)%len(counts)]
}

// system is the program in two processes, with its own topics and its own database.
type system struct {
	t *testing.T
	servers
	variant
	database  *database
	processes []*process
	// surge runs only during a rolling update, like the additional pod of a Deployment. It gets no requests of callers.
	surge *process
	// kafka and databaseURL serve the operator and the laws. No fault cuts them off.
	kafka       *kgo.Client
	databaseURL string

	// interestFrom is the first minute for which the program pays interest.
	interestFrom time.Time

	inboundTopic, outboundTopic string
	defectsDir, principalKey    string
	// serviceKeys has the key of each tenant's billing service.
	serviceKeys map[string]string

	mu         sync.Mutex
	deployment deployment
	// migrations has every execution of `migrate`.
	migrations []*harness.Process
}

// newSystem returns a system whose processes are stopped.
func newSystem(t *testing.T, on servers, v variant) *system {
	prefix := newPrefix()
	s := &system{
		t: t, servers: on, variant: v, database: newDatabase(t, on.postgresURL, prefix),
		kafka:        harness.Target{Brokers: on.brokerList()}.Kafka(t),
		inboundTopic: "deposits-" + prefix, outboundTopic: "credits-" + prefix,
		interestFrom: time.Now().Truncate(time.Minute),
		defectsDir:   t.TempDir(), principalKey: newKey("a"), serviceKeys: map[string]string{},
		deployment: deployment{
			prefix: prefix, release: firstRelease, newest: firstRelease, wrappingKeys: []string{newKey("k0")},
		},
	}
	for _, tenant := range bank.Tenants {
		s.serviceKeys[tenant] = newKey("billing-" + tenant)
	}

	_, s.databaseURL = s.database.newLink(t)
	for i := range processCount {
		s.processes = append(s.processes, newProcess(t, s, fmt.Sprint("process", i)))
	}

	s.surge = newProcess(t, s, "surge")
	for _, topic := range []string{s.inboundTopic, s.outboundTopic} {
		_, err := kadm.NewClient(s.kafka).CreateTopic(t.Context(), partitions, int16(len(on.brokers)), nil, topic)
		require.NoError(t, err)
	}

	require.NoError(t, s.command(s.deployed(), "topology", "apply"))
	return s
}

func newPrefix() string { return "r" + strings.ToLower(rand.Text()[:8]) }

func newKey(id string) string {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return id + ":" + base64.StdEncoding.EncodeToString(key)
}

func (s *system) deployed() deployment {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.deployment
}

// configure changes the deployment. Each process gets it at its next start, but keeps its own release.
func (s *system) configure(change func(*deployment)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.deployment)
}

// settings returns the environment that processes and subcommands have in common.
func (s *system) settings(d deployment) []string {
	var services []string
	for tenant, key := range s.serviceKeys {
		services = append(services, key+";service=billing;tenant="+tenant)
	}

	window := ""
	if s.hasShortWindow {
		window = shortWindowAge.String()
	}

	settings := []string{
		mutantEnv + "=" + s.mutant,
		fmt.Sprint(bank.KeyedEnv, "=", s.isKeyed),
		fmt.Sprint(bank.DeciderVersionEnv, "=", d.release.deciderVersion),
		fmt.Sprint(bank.ListVersionEnv, "=", d.release.listVersion),
		fmt.Sprint(bank.SchemaVersionEnv, "=", d.release.schemaVersion),
		bank.WindowEnv + "=" + window,
		bank.InterestFromEnv + "=" + s.interestFrom.Format(time.RFC3339),
		bank.InboundTopicEnv + "=" + s.inboundTopic,
		bank.OutboundTopicEnv + "=" + s.outboundTopic,
		bank.DefectsEnv + "=" + s.defectsDir,
		"CQRSFLOW_PREFIX=" + d.prefix,
		"CQRSFLOW_PERSONAL_DATA_KEYS=" + strings.Join(d.wrappingKeys, ","),
		"CQRSFLOW_KAFKA_BROKERS=" + s.brokerList(),
		fmt.Sprint("CQRSFLOW_PARTITIONS=", partitions),
		fmt.Sprint("CQRSFLOW_LOG_PARTITIONS=payout=", d.payoutPartitions(), ",bank=", s.bankPartitions(d)),
		fmt.Sprint("CQRSFLOW_REPLICATION=", len(s.brokers)),
		"CQRSFLOW_TOKEN=" + harness.Token,
		"CQRSFLOW_PRINCIPAL_KEYS=" + s.principalKey,
		"CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS=bank;service=billing;tenant=" + trustedTenant,
		"CQRSFLOW_PRINCIPAL_SERVICE_KEYS=" + strings.Join(services, " "),
		"CQRSFLOW_START_WAIT=10m",
		fmt.Sprint("CQRSFLOW_PROCESSOR_FOLLOW=", s.hasFollowers),
		"CQRSFLOW_PROCESSOR_SESSION_TIMEOUT=" + sessionTimeout.String(),
		// With the default, no takeover would use a snapshot.
		"CQRSFLOW_PROCESSOR_SNAPSHOT_EVENTS=20",
	}
	if s.isMeasured {
		// The default cache would fill during the whole run, which looks like a leak.
		settings = append(settings, "CQRSFLOW_PROCESSOR_CACHE_BYTES=2MiB")
	}

	return settings
}

// command runs a subcommand that connects to the servers. Its error contains the output.
func (s *system) command(d deployment, args ...string) error {
	if err := s.t.Context().Err(); err != nil {
		return err
	}

	result := harness.RunProgram(s.t, s.executable(d), s.commandSettings(d), "", args...)
	if result.Code != 0 {
		return errors.New(result.String())
	}

	return nil
}

func (s *system) commandSettings(d deployment) []string {
	return append(s.settings(d), "CQRSFLOW_POSTGRES_URL="+s.databaseURL)
}

func (s *system) executable(d deployment) string {
	return build{number: d.release.build, hasMutants: s.mutant != ""}.path()
}

func (s *system) allProcesses() []*process { return append(slices.Clone(s.processes), s.surge) }

// logs returns the log of each execution of a process or of `migrate`, by its name.
func (s *system) logs() map[string]string {
	logs := map[string]string{}
	for _, p := range s.allProcesses() {
		maps.Copy(logs, p.logs())
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, execution := range s.migrations {
		logs[execution.Name] = execution.Stdout.String() + execution.Stderr.String()
	}

	return logs
}

// target returns the addresses for reading topics and tables.
func (s *system) target() harness.Target {
	return harness.Target{Brokers: s.brokerList(), Prefix: s.deployed().prefix, Postgres: s.databaseURL}
}

func TestEachTenantHasItsOwnPartition(t *testing.T) {
	used := map[int32]bool{}
	for _, tenant := range bank.Tenants {
		used[topology.PartitionOf(tenant, partitions)] = true
	}

	assert.Len(t, used, len(bank.Tenants))
}
