//go:build integration || full

package random_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/topology"
)

// keyedAction marks a plan in which the boundary of the accounts and cards has a partition key.
const keyedAction = "keyed"

// partitionKey returns the key that a stream ID has in a keyed boundary.
func partitionKey(id string) string {
	key, _, _ := strings.Cut(id, ":")
	return key
}

// recordKey returns the Kafka key of an account or a card. Transactions and unique values are limited to one such key.
func (v variant) recordKey(s stream) string {
	if v.isKeyed {
		return s.tenant + "/" + partitionKey(s.id)
	}

	return s.tenant
}

// payee returns the account that receives the transfer of a step. In a keyed boundary, a third of the transfers go to
// another key.
func (v variant) payee(s step) string {
	if v.isKeyed && s.account == 1 {
		return accounts[0]
	}

	return s.accountName(1)
}

// bankPartitions returns the number of partitions of the boundary. Each restore of a keyed boundary changes it.
func (v variant) bankPartitions(d deployment) int {
	if v.isKeyed {
		return partitions + len(d.formerPrefixes)%2
	}

	return partitions
}

func TestTheKeysOfATenantAreOnSeveralPartitions(t *testing.T) {
	for _, tenant := range bank.Tenants {
		used := map[int32]bool{}
		for _, id := range accounts {
			key := variant{isKeyed: true}.recordKey(account(tenant, id))
			used[topology.PartitionOf(key, partitions)] = true
		}

		assert.Len(t, used, partitions, tenant)
	}
}
