package doctor

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// checkTransactions reports the transactions that keep commands from being decided: those that have been open for long
// in a commands topic, and those of this system that the brokers cannot finish. It leaves out what the Kafka user may
// not read, because not every role needs these permissions.
func checkTransactions(
	ctx context.Context, client *kgo.Client, prefix string, logs []string, now time.Time, diagnosis *Diagnosis,
) {
	admin := kadm.NewClient(client)
	unfinished, _ := txn.DescribeUnfinished(ctx, admin, prefix+".", now)
	for _, message := range unfinished {
		diagnosis.addProblem(errors.New(message))
	}

	var topics []string
	for _, log := range logs {
		topics = append(topics, topology.TopicsOf(prefix, log).Commands)
	}

	stable, _ := admin.ListCommittedOffsets(ctx, topics...)
	ends, _ := admin.ListEndOffsets(ctx, topics...)
	stable.Each(func(from kadm.ListedOffset) {
		end, _ := ends.Lookup(from.Topic, from.Partition)
		if from.Err != nil {
			return
		}

		span := partitionlog.Span{Topic: from.Topic, Partition: from.Partition, From: from.Offset, To: end.Offset}
		first, _ := partitionlog.FirstUnread(ctx, client, span)
		if first.IsOpen && now.Sub(first.Time) >= txn.BlockingAge {
			diagnosis.addProblem(errors.New(txn.DescribeBlocking(ctx, admin, span, first, now)))
		}
	})
}
