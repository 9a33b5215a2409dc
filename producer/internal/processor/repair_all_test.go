//go:build integration || full

package processor

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/tear"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// Each subset of a transaction's partitions is aborted. The slow suites repeat that with version 1 of the protocol.
func TestEveryTearIsFinished(t *testing.T) {
	t.Parallel()
	for _, aborted := range tear.Subsets(transactionParts...) {
		for _, commitFails := range []bool{false, true} {
			for _, owner := range []string{sameOwner, restartedOwner, replacedOwner} {
				c := tearCase{aborted: aborted, commitFails: commitFails, owner: owner}
				t.Run(c.String(), c.run)
				if testmode.Full {
					c.options = firstProtocol
					t.Run(c.String()+",version=1", c.run)
				}
			}
		}
	}
}
