package balance

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// group simulates the rebalances of a consumer group.
type group struct {
	partitions map[string]int32
	// owned contains the partitions by member and topic.
	owned map[string]map[string][]int32
	// topics and generations are set only for members that read some of the topics, or have missed a rebalance.
	topics      map[string][]string
	generations map[string]int32
}

// rebalance runs one round, and returns the number of revoked partitions.
func (g *group) rebalance(t *testing.T) (revoked int) {
	var members []kmsg.JoinGroupResponseMember
	for _, id := range slices.Sorted(maps.Keys(g.owned)) {
		topics, isSet := g.topics[id]
		if !isSet {
			topics = slices.Sorted(maps.Keys(g.partitions))
		}

		metadata := Spread().JoinGroupMetadata(topics, g.owned[id], cmp.Or(g.generations[id], 9))
		members = append(members, kmsg.JoinGroupResponseMember{MemberID: id, ProtocolMetadata: metadata})
	}

	leader, _, err := Spread().MemberBalancer(members)
	require.NoError(t, err)
	plan, err := leader.(kgo.GroupMemberBalancerOrError).BalanceOrError(g.partitions)
	require.NoError(t, err)

	next := plan.(*kgo.BalancePlan).AsMemberIDMap()
	for id, topics := range g.owned {
		for topic, partitions := range topics {
			for _, partition := range partitions {
				if !slices.Contains(next[id][topic], partition) {
					revoked++
				}

				for other := range next {
					if other != id && !slices.Contains(g.owned[other][topic], partition) {
						require.NotContains(t, next[other][topic], partition, "it was not revoked first")
					}
				}
			}
		}
	}

	g.owned = next
	return revoked
}

func (g *group) settle(t *testing.T) (moved int) {
	const maxRounds = 4
	for range maxRounds {
		revoked := g.rebalance(t)
		if revoked == 0 {
			return moved
		}

		moved += revoked
	}

	require.FailNow(t, "the group does not settle")
	return moved
}

func (g *group) requireBalanced(t *testing.T) {
	totals := map[string]int{}
	for topic, count := range g.partitions {
		var all []int32
		var sizes []int
		for id, owned := range g.owned {
			all = append(all, owned[topic]...)
			sizes = append(sizes, len(owned[topic]))
			totals[id] += len(owned[topic])
		}

		slices.Sort(all)
		require.Len(t, all, int(count))
		require.Len(t, slices.Compact(all), int(count))
		require.LessOrEqual(t, slices.Max(sizes)-slices.Min(sizes), 1, "the shares of %s", topic)
	}

	sums := slices.Collect(maps.Values(totals))
	require.LessOrEqual(t, slices.Max(sums)-slices.Min(sums), 1, "the totals")
}

func TestASecondMemberSharesEachTopic(t *testing.T) {
	g := group{
		partitions: map[string]int32{"orders": 2, "customers": 2, "users": 1, "experiments": 1},
		owned:      map[string]map[string][]int32{"a": nil},
	}
	g.settle(t)
	g.owned["b"] = nil
	assert.Equal(t, 3, g.settle(t))
	g.requireBalanced(t)
}

func TestMembersOfOtherReleasesAndGenerations(t *testing.T) {
	g := group{
		partitions:  map[string]int32{"old": 1, "new": 2},
		owned:       map[string]map[string][]int32{"a": {"old": {0}}, "b": {"old": {0, 7}}, "c": nil},
		topics:      map[string][]string{"a": {"old"}, "b": {"old"}},
		generations: map[string]int32{"a": 1},
	}
	g.settle(t)
	assert.Equal(t, map[string]map[string][]int32{"a": {}, "b": {"old": {0}}, "c": {"new": {0, 1}}}, g.owned)
}

func TestRandomGroupsSettleBalanced(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		g := group{partitions: map[string]int32{}, owned: map[string]map[string][]int32{"first": nil}}
		for topic := range 1 + random.IntN(8) {
			g.partitions[strconv.Itoa(topic)] = 1 + random.Int32N(8)
		}

		for range 20 {
			id := strconv.Itoa(random.IntN(7))
			if _, isMember := g.owned[id]; isMember {
				delete(g.owned, id)
			} else {
				g.owned[id] = nil
			}

			g.settle(t)
			g.requireBalanced(t)
			require.Zero(t, g.rebalance(t), "a balanced group must not change")
		}
	}
}
