package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/twmb/franz-go/pkg/kadm"
)

// clusterWith returns the metadata of brokers with the given racks, which are numbered from 0, and of a topic with one
// partition for each list of replicas.
func clusterWith(racks []string, replicas ...[]int32) kadm.Metadata {
	partitions := kadm.PartitionDetails{}
	for number, brokers := range replicas {
		partitions[int32(number)] = kadm.PartitionDetail{Partition: int32(number), Replicas: brokers}
	}

	metadata := kadm.Metadata{Topics: kadm.TopicDetails{"events": {Topic: "events", Partitions: partitions}}}
	for id, rack := range racks {
		broker := kadm.BrokerDetail{NodeID: int32(id)}
		if rack != "" {
			broker.Rack = &rack
		}

		metadata.Brokers = append(metadata.Brokers, broker)
	}

	return metadata
}

func TestReplicasInOneRack(t *testing.T) {
	racks := []string{"a", "a", "a", "b", ""}
	inA := []int32{0, 1, 2}
	for name, c := range map[string]struct {
		cluster kadm.Metadata
		want    string
	}{
		"no racks":                  {clusterWith([]string{"", "", ""}, inA), "have no broker.rack"},
		"one rack, and no topics":   {clusterWith([]string{"a", "a", "a"}), "only one rack"},
		"one partition of two":      {clusterWith(racks, []int32{0, 1, 3}, inA), "two racks: events/1 ("},
		"one replica":               {clusterWith(racks, []int32{3}), "events/0"},
		"a broker without a rack":   {clusterWith(racks, []int32{0, 1, 4}), "events/0"},
		"more than a warning names": {clusterWith(racks, inA, inA, inA, inA, inA, inA, inA), "events/4 and 2 more"},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Contains(t, describeOneRack(c.cluster), c.want)
		})
	}
}

func TestReplicasInSeveralRacks(t *testing.T) {
	racks := []string{"a", "a", "b", "c"}
	for name, cluster := range map[string]kadm.Metadata{
		"three racks":           clusterWith(racks, []int32{0, 2, 3}),
		"two racks":             clusterWith(racks, []int32{0, 1, 2}),
		"no topics":             clusterWith(racks),
		"a broker that is down": clusterWith(racks, []int32{0, 1, 9}),
	} {
		t.Run(name, func(t *testing.T) {
			assert.Empty(t, describeOneRack(cluster))
		})
	}
}
