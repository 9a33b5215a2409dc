package balance

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type member struct {
	joined *kmsg.JoinGroupResponseMember
	meta   *kmsg.ConsumerMemberMetadata
	// total is the sum of the member's quotas.
	total int
}

// share is the part of a topic that one member reads.
type share struct {
	*member
	// owned are the partitions that the member has now, and quota is how many it will have.
	owned []int32
	quota int
}

func (s *share) add(partitions int) {
	s.quota += partitions
	s.total += partitions
}

// topic has a share for each member that has subscribed to it.
type topic struct {
	name    string
	shares  []*share
	unowned []int32
}

// newTopic returns a topic whose quotas are the current numbers. The first member that claims a partition owns it.
func newTopic(name string, partitions int32, members []*member) *topic {
	t := &topic{name: name}
	for _, m := range members {
		if slices.Contains(m.meta.Topics, name) {
			t.shares = append(t.shares, &share{member: m})
		}
	}

	for partition := range partitions {
		isClaim := func(owned kmsg.ConsumerMemberMetadataOwnedPartition) bool {
			return owned.Topic == name && slices.Contains(owned.Partitions, partition)
		}
		i := slices.IndexFunc(t.shares, func(s *share) bool {
			return slices.ContainsFunc(s.meta.OwnedPartitions, isClaim)
		})
		if i < 0 {
			t.unowned = append(t.unowned, partition)
			continue
		}

		t.shares[i].owned = append(t.shares[i].owned, partition)
		t.shares[i].add(1)
	}

	return t
}

// setQuotas makes the quotas of each topic differ by at most one. If all members read the same topics, their totals
// then also differ by at most one.
func setQuotas(topics []*topic) {
	for _, t := range topics {
		t.spread()
	}

	// Each move lowers the sum of the squares of the totals, so the loop ends.
	for {
		from, to := cheapestMove(topics)
		if from == nil {
			return
		}

		from.add(-1)
		to.add(1)
	}
}

func (t *topic) spread() {
	byLoad := func(a, b *share) int { return cmp.Or(a.quota-b.quota, a.total-b.total) }
	for range t.unowned {
		slices.MinFunc(t.shares, byLoad).add(1)
	}

	for {
		most := slices.MaxFunc(t.shares, byLoad)
		least := slices.MinFunc(t.shares, byLoad)
		if most.quota <= least.quota+1 {
			return
		}

		most.add(-1)
		least.add(1)
	}
}

// cheapestMove returns two shares between which a move balances the totals and keeps their topic spread, or nil. It
// prefers a partition that changes its owner anyway.
func cheapestMove(topics []*topic) (from, to *share) {
	for _, t := range topics {
		for _, giver := range t.shares {
			for _, taker := range t.shares {
				if giver.quota <= taker.quota || giver.total <= taker.total+1 {
					continue
				}
				if giver.quota > len(giver.owned) || taker.quota < len(taker.owned) {
					return giver, taker
				}
				if from == nil || giver.total-taker.total > from.total-to.total {
					from, to = giver, taker
				}
			}
		}
	}

	return from, to
}

// assign fills each quota, first with the partitions that its member owns.
func (t *topic) assign(plan *kgo.BalancePlan) {
	free := t.unowned
	for _, s := range t.shares {
		kept := min(s.quota, len(s.owned))
		free = append(free, s.owned[kept:]...)
		s.owned = s.owned[:kept]
	}

	for _, s := range t.shares {
		missing := s.quota - len(s.owned)
		for _, partition := range slices.Concat(s.owned, free[:missing]) {
			plan.AddPartition(s.joined, t.name, partition)
		}

		free = free[missing:]
	}
}
