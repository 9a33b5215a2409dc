package doctor

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// rackRisk explains why one rack is not enough.
	rackRisk = "Kafka acknowledges records before it writes them to disk, so a loss of power in one rack or zone can " +
		"lose acknowledged commands (docs/concepts/durability.md)"
)

// checkRacks warns if all replicas of a partition of the logs are in one rack. It also works before the topics exist,
// because that is when the placement is easiest to correct.
func checkRacks(ctx context.Context, admin *kadm.Client, prefix string, logs []string, diagnosis *Diagnosis) error {
	var topics []string
	for _, log := range logs {
		topics = append(topics, topology.TopicsOf(prefix, log).All()...)
	}

	metadata, err := admin.Metadata(ctx, topics...)
	if err != nil {
		return fmt.Errorf("read the racks of the brokers: %w", err)
	}

	if placement := describeOneRack(metadata); placement != "" {
		diagnosis.Findings = append(diagnosis.Findings, topology.Finding{
			Level:   topology.Warning,
			Setting: "broker.rack",
			Message: placement + "; " + rackRisk,
		})
	}

	return nil
}

// describeOneRack says which replicas are not spread over racks, and how to spread them. It returns "" if every
// partition has replicas in two racks.
func describeOneRack(metadata kadm.Metadata) string {
	racks := racksOf(metadata.Brokers)
	switch racks.count(metadata.Brokers.NodeIDs()) {
	case 0:
		return "the brokers have no broker.rack, so all replicas of a partition may be in one rack"
	case 1:
		return "the running brokers name only one rack in broker.rack, so all replicas of a partition may be in it"
	}

	var partitions []string
	for _, topic := range metadata.Topics.Sorted() {
		for _, partition := range topic.Partitions.Sorted() {
			if racks.knowsAll(partition.Replicas) && racks.count(partition.Replicas) < 2 {
				partitions = append(partitions, fmt.Sprintf("%s/%d", topic.Topic, partition.Partition))
			}
		}
	}

	if len(partitions) == 0 {
		return ""
	}

	return "these partitions do not have replicas in two racks: " + listSome(partitions) +
		" (move or add replicas with kafka-reassign-partitions.sh)"
}

// brokerRacks contains the rack of each running broker, or "" if the broker has none. Kafka does not report the rack
// of a broker that is down.
type brokerRacks map[int32]string

func racksOf(brokers kadm.BrokerDetails) brokerRacks {
	racks := brokerRacks{}
	for _, broker := range brokers {
		racks[broker.NodeID] = ""
		if broker.Rack != nil {
			racks[broker.NodeID] = *broker.Rack
		}
	}

	return racks
}

// count returns the number of different racks that the brokers name.
func (r brokerRacks) count(brokers []int32) int {
	named := map[string]bool{}
	for _, broker := range brokers {
		if rack := r[broker]; rack != "" {
			named[rack] = true
		}
	}

	return len(named)
}

// knowsAll reports whether all the brokers are running.
func (r brokerRacks) knowsAll(brokers []int32) bool {
	for _, broker := range brokers {
		if _, isRunning := r[broker]; !isRunning {
			return false
		}
	}

	return true
}
