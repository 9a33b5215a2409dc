package txn

import "github.com/twmb/franz-go/pkg/kgo"

// ReportingBalancer is a balancer that reports every assignment as soon as the group sends it, before any partition is
// revoked because of it. The callbacks of a kgo.GroupTransactSession cannot do this: while a transaction is open, they
// report only the first revocation.
type ReportingBalancer struct {
	kgo.GroupBalancer
	// Assigned is called with the whole assignment, from the client's goroutine.
	Assigned func(map[string][]int32)
}

// ParseSyncAssignment implements kgo.GroupBalancer.
func (b ReportingBalancer) ParseSyncAssignment(data []byte) (map[string][]int32, error) {
	assignment, err := b.GroupBalancer.ParseSyncAssignment(data)
	if err != nil {
		return assignment, err
	}

	b.Assigned(assignment)
	return assignment, nil
}
