package runner

import (
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// balancer returns how the group divides the partitions.
func (c Config) balancer() kgo.GroupBalancer {
	if c.Ordered {
		return singleMemberBalancer{kgo.CooperativeStickyBalancer()}
	}

	return kgo.CooperativeStickyBalancer()
}

// singleMemberBalancer gives all partitions to one member, and the others stand by. It speaks the protocol of the balancer that it
// embeds, so that a rolling update can change between them.
type singleMemberBalancer struct{ kgo.GroupBalancer }

// MemberBalancer implements kgo.GroupBalancer.
func (s singleMemberBalancer) MemberBalancer(
	members []kmsg.JoinGroupResponseMember,
) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	b, err := kgo.NewConsumerBalancer(s, members)
	if err != nil {
		return nil, nil, err
	}

	return b, b.MemberTopics(), nil
}

// Balance implements kgo.ConsumerBalancerBalance. The member that has the most partitions keeps them. Among equals a
// hash decides, so that different read models go to different processes.
func (singleMemberBalancer) Balance(b *kgo.ConsumerBalancer, partitions map[string]int32) kgo.IntoSyncAssignment {
	var chosen *kmsg.JoinGroupResponseMember
	var topics []string
	var best uint64
	b.EachMember(func(m *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		h := fnv.New32a()
		_, _ = h.Write([]byte(m.MemberID)) // it cannot fail
		rank := uint64(h.Sum32())
		for _, owned := range meta.OwnedPartitions {
			rank += uint64(len(owned.Partitions)) << 32
		}

		if chosen == nil || rank > best {
			chosen = m
			topics = meta.Topics
			best = rank
		}
	})
	plan := b.NewPlan()
	for _, topic := range topics {
		for n := range partitions[topic] {
			plan.AddPartition(chosen, topic, n)
		}
	}

	plan.AdjustCooperative(b)
	return plan
}
