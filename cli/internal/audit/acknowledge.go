package audit

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// AcknowledgeVerb is the name under which an acknowledgement is recorded.
const AcknowledgeVerb jobs.Verb = "verify --acknowledge"

// Acknowledge records an operation that acknowledges all lost commands of the report, with the author of ctx. It has
// one offset for each partition, so its size does not depend on their number. Commands that are lost later have higher
// offsets.
func (r *CommandReport) Acknowledge(
	ctx context.Context, kafka []kgo.Opt, prefix, reason string,
) (jobs.Operation, error) {
	details := fmt.Sprintf("lost commands: %d, checksum %s", r.LostCount, r.Checksum)
	return operations.New(nil, kafka, prefix).Append(ctx, jobs.Operation{
		Action:       jobs.Action{Verb: AcknowledgeVerb, Details: details, Reason: reason},
		Acknowledged: r.ends,
	})
}

// readAcknowledgements returns, for each partition, the offset after its last acknowledged command.
func readAcknowledgements(
	ctx context.Context, client *kgo.Client, prefix string,
) (map[jobs.CommandPartition]int64, error) {
	if exists, err := topology.Exists(ctx, client, topology.OperationsTopic(prefix)); !exists || err != nil {
		return nil, err
	}

	ends := map[jobs.CommandPartition]int64{}
	err := operations.New(client, nil, prefix).ReadAfter(ctx, "", func(op jobs.Operation) error {
		for _, acknowledged := range op.Acknowledged {
			ends[acknowledged.CommandPartition] = max(ends[acknowledged.CommandPartition], acknowledged.End)
		}

		return nil
	})
	return ends, err
}
