//go:build full

package platforms_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/dockerserver"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
)

const (
	repairMessage = "Kafka has torn a transaction"
	orderBody     = `{"customer": "ada", "lines": [{"sku": "cd", "quantity": 1, "price": {"amount": "100.00", "currency": "USD"}}]}`
)

// KAFKA-21349 needs no forged marker. The leader of the events is cut off from its peers during a commit, and then
// becomes the coordinator without knowing that the transaction was committed.
func TestKafka21349(t *testing.T) {
	const first, second, isolated = 1, 2, 3
	var isArmed, isCut atomic.Bool
	cutBegan := make(chan struct{})
	host := hostAddress(t)
	kafka := containers.Kafka(t, containers.ThreeBrokersBehind(func(node int32, hostPort string) string {
		proxy := faults.NewFilter(t, host, func(frame []byte) error {
			key, client := tear.Header(frame)
			if key == kmsg.EndTxn && isArmed.Swap(false) {
				isCut.Store(true)
				<-time.After(700 * time.Millisecond) // the fetches of replicas wait for up to 500 ms
				close(cutBegan)
			}

			isFromIsolated := strings.HasPrefix(client, fmt.Sprint("broker-", isolated, "-"))
			isToIsolated := node == isolated && strings.HasPrefix(client, "broker-")
			if isCut.Load() && (isFromIsolated || isToIsolated) {
				<-time.After(100 * time.Millisecond) // the brokers would reconnect in a tight loop
				return net.ErrClosed
			}

			return nil
		})
		proxy.Forward(hostPort)
		return proxy.Addr()
	}))

	servers := harness.Servers{Brokers: strings.Join(kafka.Brokers, ","), Postgres: containers.Postgres(t).URL}
	s := harness.NewSystem(t, servers)
	admin := kadm.NewClient(s.Kafka(t, kgo.MetadataMinAge(100*time.Millisecond)))
	moveLeaders(t, admin, first, "__transaction_state", "__consumer_offsets", s.Topic("order.commands"),
		s.Topic("order.outcomes"))
	moveLeaders(t, admin, isolated, s.Topic("order.events"))
	process := s.Serve(t, "command,project,api")
	process.AwaitReady(t)
	s.Must(t, "publish", "order/o-1", "place", orderBody)

	isArmed.Store(true)
	var paying sync.WaitGroup
	defer paying.Wait()
	var paid harness.Result
	paying.Go(func() { paid = s.CLI(t, "publish", "order/o-1", "pay", "{}", "--wait", "90s") })

	// The transaction times out after 10 s, and the isolated broker leaves the replicas in sync after 30 s.
	<-cutBegan
	timedOut, healed := time.After(11*time.Second), time.After(13*time.Second)
	<-time.After(time.Second)
	moveLeaders(t, admin, second, "__transaction_state")
	<-timedOut
	moveLeaders(t, admin, isolated, "__transaction_state")
	<-healed
	isCut.Store(false)

	paying.Wait()
	require.Zero(t, paid.Code, paid.String())
	poll.Within(t, time.Minute, "the transaction is repaired", func() bool {
		return strings.Contains(process.Stderr.String(), repairMessage)
	})
	again := s.CLI(t, "publish", "order/o-1", "pay", "{}", "--wait", "60s")
	assert.Contains(t, again.String(), "rejected", "the order must not be paid twice")
	s.Must(t, "verify")
}

// hostAddress returns an address of this machine that containers can reach.
func hostAddress(t *testing.T) string {
	containers.Require(t)
	bridge, err := net.InterfaceByName("docker0")
	require.NoError(t, err, "this test needs Docker on this machine")
	addresses, err := bridge.Addrs()
	require.NoError(t, err)
	require.NotEmpty(t, addresses)
	return addresses[0].(*net.IPNet).IP.String()
}

// moveLeaders elects one of three brokers as the leader of all partitions of the topics.
func moveLeaders(t *testing.T, admin *kadm.Client, leader int32, topics ...string) {
	replicas := []int32{leader, leader%3 + 1, (leader+1)%3 + 1}
	poll.Eventually(t, harness.Timeout, "the leaders move", func() error {
		metadata, err := admin.Metadata(t.Context(), topics...)
		if err != nil {
			return err
		}

		var assignments kadm.AlterPartitionAssignmentsReq
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader != leader {
				assignments.Assign(p.Topic, p.Partition, replicas)
			}
		})
		if len(assignments) == 0 {
			return metadata.Topics.Error()
		}

		_, assignErr := admin.AlterPartitionAssignments(t.Context(), assignments)
		_, electErr := admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, metadata.Topics.TopicsSet())
		return errors.Join(errors.New("some partitions have another leader"), assignErr, electErr)
	})
}

// Forged markers tear the transactions of the processor and of a reactor, on real brokers with both protocols.
func TestTornTransactions(t *testing.T) {
	t.Run("3.9", func(t *testing.T) { tornTransactions(t, containers.Kafka3()) })
	t.Run("4", func(t *testing.T) { tornTransactions(t) })
}

func tornTransactions(t *testing.T, options ...containers.Option) {
	const injectorID = "injector"
	var injector atomic.Pointer[tear.Injector]
	proxy := faults.NewFilter(t, "127.0.0.1", func(frame []byte) error {
		if _, client := tear.Header(frame); client != injectorID && injector.Load() != nil {
			injector.Load().Observe(frame)
		}

		return nil
	})
	kafka := containers.Kafka(t, append(options, containers.Advertise(proxy.Addr()),
		containers.Ready(func(ctx context.Context, hostPort string) error {
			proxy.Forward(hostPort)
			return dockerserver.KafkaReady(ctx, hostPort)
		}))...)
	s := harness.NewSystem(t, harness.Servers{Brokers: kafka.Brokers[0], Postgres: containers.Postgres(t).URL})
	injector.Store(tear.New(s.Kafka(t, kgo.ClientID(injectorID))))
	s.Serve(t, strings.Join(harness.AllRoles, ",")).AwaitReady(t)

	orders := 0
	for _, parts := range [][]string{
		{s.Topic("order.events"), s.Topic("order.outcomes"), tear.Offsets},
		{s.Topic("customer.commands"), tear.Offsets},
	} {
		for _, aborted := range tear.Subsets(parts...) {
			for _, commitFails := range []bool{false, true} {
				orders++
				order := fmt.Sprint("order/o-", orders)
				s.Must(t, "publish", order, "place", orderBody, "--wait", "60s")
				plan := tear.Plan{
					Matches: tear.Writing(parts[0]), Aborts: tear.In(aborted...),
					CommitFails: commitFails,
				}
				done := injector.Load().Arm(plan)
				s.Must(t, "publish", order, "pay", "{}", "--wait", "60s")
				tear.Await(t, done)
				awaitRecords(t, s, "customer.events", orders)
			}
		}
	}

	awaitRecords(t, s, "order.events", 2*orders)
	awaitRecords(t, s, "customer.commands", orders)
	s.Must(t, "verify")
}

// awaitRecords waits until a topic has exactly the given number of committed records.
func awaitRecords(t *testing.T, s *harness.System, topic string, want int) {
	t.Helper()
	poll.Eventually(t, time.Minute, "the records of "+topic, func() error {
		records, err := validate.ReadTopic(t.Context(), s.Target, s.Topic(topic))
		if err == nil && len(records) != want {
			err = fmt.Errorf("got %d, want %d", len(records), want)
		}

		return err
	})
}
