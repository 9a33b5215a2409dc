package runner

import (
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/balance"
)

// balancer returns the strategy by which the consumer group assigns partitions to its members.
func (c Config) balancer() kgo.GroupBalancer {
	if c.Ordered {
		return balance.With(singleMemberBalancer{})
	}

	return balance.Spread()
}

// singleMemberBalancer assigns all partitions to one member, and the other members stand by.
type singleMemberBalancer struct{}

// Balance implements kgo.ConsumerBalancerBalance. The member with the most partitions keeps them. A hash of the member
// ID breaks ties, so that different projections run in different processes.
func (singleMemberBalancer) Balance(group *kgo.ConsumerBalancer, partitions map[string]int32) kgo.IntoSyncAssignment {
	var chosen *kmsg.JoinGroupResponseMember
	var topics []string
	var bestRank uint64
	group.EachMember(func(member *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		hasher := fnv.New32a()
		_, _ = hasher.Write([]byte(member.MemberID)) // it cannot fail

		// The number of partitions is in the upper half of the rank, and the hash is in the lower half.
		const hashBits = 32
		rank := uint64(hasher.Sum32())
		for _, owned := range meta.OwnedPartitions {
			rank += uint64(len(owned.Partitions)) << hashBits
		}

		if chosen == nil || rank > bestRank {
			chosen = member
			topics = meta.Topics
			bestRank = rank
		}
	})
	plan := group.NewPlan()
	for _, topic := range topics {
		for n := range partitions[topic] {
			plan.AddPartition(chosen, topic, n)
		}
	}

	plan.AdjustCooperative(group)
	return plan
}
