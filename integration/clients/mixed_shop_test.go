//go:build integration || full

package clients_test

import (
	"encoding/base64"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	shopPartitions = 2
	// maxStall is how long the processor may commit nothing while commands are waiting.
	maxStall = 45 * time.Second
)

// shop is the sample shop on real servers. It remembers what has been sent to it.
type shop struct {
	*harness.System
	kafka *kgo.Client
	admin *kadm.Client
	// topic is the commands topic of the orders.
	topic string
	sent  []delivery
}

// delivery is a shipment whose commands are in the topic, from the offset first.
type delivery struct {
	shipment
	first int64
}

func newShop(t *testing.T) *shop {
	harness.RequirePrograms(t, "kcat")
	containers.Require(t)
	servers := harness.Servers{
		Brokers:  strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres: containers.Postgres(t).URL,
	}
	system := harness.NewSystem(t, servers,
		"CQRSFLOW_PRINCIPAL_KEYS=a:"+base64.StdEncoding.EncodeToString(make([]byte, 32)),
		"CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS=order;service=checkout;roles=clerk",
		"CQRSFLOW_PROCESSOR_SESSION_TIMEOUT=6s",
		fmt.Sprint("CQRSFLOW_PARTITIONS=", shopPartitions))
	client := system.Kafka(t)
	return &shop{System: system, kafka: client, admin: kadm.NewClient(client), topic: system.Topic("order.commands")}
}

// send sends one shipment after the other, and checks that the client has built the batches that each one describes.
func (s *shop) send(t *testing.T, client sender, shipments ...shipment) {
	t.Helper()
	for _, next := range shipments {
		d := delivery{shipment: next, first: s.end(t, next.partition)}
		client(t, s, d)
		s.awaitEnd(t, d.partition, d.end())
		requireBatches(t, s, d)
		s.sent = append(s.sent, d)
	}
}

// end returns the offset after the delivery.
func (d delivery) end() int64 {
	end := d.first + int64(len(d.commands))
	if d.transaction != noTransaction {
		end++ // the marker
	}

	return end
}

// keys returns the key of each command of a delivery. No other delivery uses these streams.
func (d delivery) keys() []string {
	var keys []string
	for n := 0; len(keys) < d.streams; n++ {
		key := fmt.Sprintf("o-%d-%d", d.first, n)
		if topology.PartitionOf(key, shopPartitions) == d.partition {
			keys = append(keys, key)
		}
	}

	for len(keys) < len(d.commands) {
		keys = append(keys, keys[len(keys)-d.streams])
	}

	return keys[:len(d.commands)]
}

// end returns the end offset of a partition of the commands topic.
func (s *shop) end(t *testing.T, partition int32) int64 {
	t.Helper()
	ends, err := s.admin.ListEndOffsets(t.Context(), s.topic)
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	return ends[s.topic][partition].Offset
}

func (s *shop) awaitEnd(t *testing.T, partition int32, want int64) {
	t.Helper()
	poll.Eventually(t, harness.Timeout, "the records are in the topic", func() error {
		if end := s.end(t, partition); end != want {
			return fmt.Errorf("partition %d ends at %d, want %d", partition, end, want)
		}

		return nil
	})
}

// groupOffsets returns the offsets that the processor has committed, by partition.
func (s *shop) groupOffsets(t *testing.T) map[int32]int64 {
	t.Helper()
	fetched, err := s.admin.FetchOffsets(t.Context(), s.Prefix+".processor")
	require.NoError(t, err)
	require.NoError(t, fetched.Error())

	offsets := map[int32]int64{}
	for partition, offset := range fetched[s.topic] {
		offsets[partition] = offset.At
	}

	return offsets
}

// decidedOffsets returns the offset after the last committed command of each partition.
func (s *shop) decidedOffsets() map[int32]int64 {
	offsets := map[int32]int64{}
	for _, d := range s.sent {
		if d.transaction != aborted {
			offsets[d.partition] = d.first + int64(len(d.commands))
		}
	}

	return offsets
}

// awaitDecisions waits until the processor has passed all committed commands.
func (s *shop) awaitDecisions(t *testing.T) {
	t.Helper()
	s.awaitOffsets(t, s.decidedOffsets())
}

// awaitOffsets waits until the processor has reached the offsets. If it stalls, the test ends with a count of the
// outcomes, which tells what is missing.
func (s *shop) awaitOffsets(t *testing.T, want map[int32]int64) {
	t.Helper()
	for offsets := s.groupOffsets(t); !hasReached(offsets, want); {
		before := offsets
		err := poll.Try(maxStall, func() error {
			offsets = s.groupOffsets(t)
			if maps.Equal(offsets, before) {
				return fmt.Errorf("the processor has stopped at the offsets %v, want %v", offsets, want)
			}

			return nil
		})
		if !assert.NoError(t, err) {
			s.checkOutcomes(t)
			t.FailNow()
		}
	}
}

func hasReached(offsets, want map[int32]int64) bool {
	for partition, offset := range want {
		if offsets[partition] < offset {
			return false
		}
	}

	return true
}
