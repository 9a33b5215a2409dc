//go:build integration || full

package reactors_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// Each subset of a transaction's partitions is aborted. An owner that cannot write takes seconds to stop, so only the
// slow suites replace the owner.
func TestEveryTearIsFinished(t *testing.T) {
	t.Parallel()
	owners := []string{sameOwner, restartedOwner}
	if testmode.Full {
		owners = append(owners, replacedOwner)
	}

	for _, aborted := range tear.Subsets(transactionParts...) {
		for _, commitFails := range []bool{false, true} {
			for _, owner := range owners {
				c := tearCase{aborted: aborted, commitFails: commitFails, owner: owner}
				t.Run(c.String(), c.run)
				c.isOutbound = true
				t.Run(c.String(), c.run)
			}
		}
	}
}
