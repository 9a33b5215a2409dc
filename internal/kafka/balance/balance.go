// Package balance divides partitions among the members of a consumer group.
//
// Kafka's sticky strategy balances only the total number of partitions, so one member can get all partitions of the
// only busy topic. This package first spreads each topic, and then balances the totals. A partition stays with its
// owner unless one of these goals needs a move.
package balance

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Spread returns the balancer. It is cooperative (KIP-429), and uses the protocol of kgo.CooperativeStickyBalancer, so
// that a group can have members with either of them.
func Spread() kgo.GroupBalancer { return With(spreader{}) }

// With returns a cooperative balancer with another strategy, which must call kgo.BalancePlan.AdjustCooperative.
func With(strategy kgo.ConsumerBalancerBalance) kgo.GroupBalancer {
	return balancer{GroupBalancer: kgo.CooperativeStickyBalancer(), strategy: strategy}
}

type balancer struct {
	kgo.GroupBalancer
	strategy kgo.ConsumerBalancerBalance
}

// MemberBalancer implements kgo.GroupBalancer.
func (b balancer) MemberBalancer(
	members []kmsg.JoinGroupResponseMember,
) (kgo.GroupMemberBalancer, map[string]struct{}, error) {
	group, err := kgo.NewConsumerBalancer(b.strategy, members)
	if err != nil {
		return nil, nil, err
	}

	return group, group.MemberTopics(), nil
}

type spreader struct{}

// Balance implements kgo.ConsumerBalancerBalance.
func (spreader) Balance(group *kgo.ConsumerBalancer, partitions map[string]int32) kgo.IntoSyncAssignment {
	var members []*member
	group.EachMember(func(joined *kmsg.JoinGroupResponseMember, meta *kmsg.ConsumerMemberMetadata) {
		members = append(members, &member{joined: joined, meta: meta})
	})

	// If two members claim a partition, the one that has missed a rebalance has lost it.
	slices.SortStableFunc(members, func(a, b *member) int { return cmp.Compare(b.meta.Generation, a.meta.Generation) })

	var topics []*topic
	for _, name := range slices.Sorted(maps.Keys(partitions)) {
		if t := newTopic(name, partitions[name], members); len(t.shares) > 0 {
			topics = append(topics, t)
		}
	}

	setQuotas(topics)
	plan := group.NewPlan()
	for _, t := range topics {
		t.assign(plan)
	}

	plan.AdjustCooperative(group)
	return plan
}
