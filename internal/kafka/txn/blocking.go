package txn

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// BlockingAge is the age from which an open transaction is reported. Those of cqrsflow itself time out earlier.
const BlockingAge = 15 * time.Second

// brokerHint names the usual reason why brokers serve clients, but finish no transaction.
const brokerHint = "check that each broker can reach the advertised address of the inter-broker listener, also its own"

// DescribeBlocking returns a message for operators about an open transaction that readers of a partition wait for.
func DescribeBlocking(
	ctx context.Context, admin *kadm.Client, span partitionlog.Span, open partitionlog.Unread, now time.Time,
) string {
	owner := fmt.Sprintf("the producer %d, whose transactional ID this Kafka user cannot see,", open.ProducerID)
	remedy := "its program must commit or abort it, or its transaction.timeout.ms must pass"
	listed, _ := admin.ListTransactions(ctx, []int64{open.ProducerID}, nil) // the message is useful without the ID
	for _, transaction := range listed {
		if transaction.ProducerID != open.ProducerID {
			continue
		}

		owner = fmt.Sprintf("the transactional ID %q", transaction.TxnID)
		if strings.HasPrefix(transaction.State, "Prepare") {
			remedy = "it has ended, but the brokers have not finished it; " + brokerHint
		}
	}

	return fmt.Sprintf("a transaction of %s has been open for %v in partition %d of topic %s, and all later records "+
		"wait for it; %s", owner, now.Sub(open.Time).Round(time.Second), span.Partition, span.Topic, remedy)
}

// DescribeUnfinished returns a message for each transaction that has ended, but whose markers the brokers have not
// written long after its timeout. It looks only at the transactional IDs with the prefix.
func DescribeUnfinished(ctx context.Context, admin *kadm.Client, prefix string, now time.Time) ([]string, error) {
	listed, err := admin.ListTransactions(ctx, nil, []string{"PrepareCommit", "PrepareAbort"})
	if err != nil {
		return nil, fmt.Errorf("list transactions: %w", err)
	}

	var messages []string
	for _, id := range listed.TransactionalIDs() {
		if !strings.HasPrefix(id, prefix) {
			continue
		}

		current, err := describeTransaction(ctx, admin, id)
		if err != nil {
			return messages, fmt.Errorf("describe the transaction of %s: %w", id, err)
		}

		age := now.Sub(time.UnixMilli(current.StartTimestamp))
		timeout := time.Duration(current.TimeoutMillis) * time.Millisecond
		isOverdue := current.StartTimestamp > 0 && age > timeout+BlockingAge
		if isOverdue && strings.HasPrefix(current.State, "Prepare") {
			messages = append(messages, fmt.Sprintf("the brokers cannot finish the transaction of %q, which began %v "+
				"ago and is in the state %s; %s", id, age.Round(time.Second), current.State, brokerHint))
		}
	}

	return messages, nil
}
