package processor

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// newHangingResolver returns a txn.Hanging that finds and ends the hanging transactions of processors. A hanging
// transaction is a Kafka transaction that stays open on a partition although its coordinator has ended it. It blocks
// all readers of that partition.
func newHangingResolver(admin *kgo.Client, group string, log *slog.Logger) txn.Hanging {
	return txn.Hanging{Admin: admin, Prefix: group + "-", Log: log}
}

// hangingResolver calls newHangingResolver with the worker's settings.
func (w *worker) hangingResolver() txn.Hanging {
	return newHangingResolver(w.p.admin, w.p.cfg.group, w.log)
}

// writtenPartitions returns the partitions that the worker's last transaction may include: the partition of the group's
// offsets, and the output partitions of all partitions that the worker owns.
func (w *worker) writtenPartitions(offsets kadm.TopicsSet) kadm.TopicsSet {
	written := kadm.TopicsSet{}
	written.Merge(offsets)
	w.mu.Lock()
	defer w.mu.Unlock()
	for tp := range w.mu.owned {
		topics := topology.TopicsOf(w.p.cfg.Prefix, w.p.types[tp.topic].Name)
		written.Add(topics.Events, tp.number)
		written.Add(topics.Outcomes, tp.number)
		written.Add(topics.Snapshots, tp.number)
		written.Add(topics.DeadLetters, tp.number)
	}

	return written
}

// outputTopics returns all topics to which a worker can write.
func (w *worker) outputTopics() []string {
	var names []string
	for _, aggregate := range w.p.types {
		topics := topology.TopicsOf(w.p.cfg.Prefix, aggregate.Name)
		names = append(names, topics.Events, topics.Outcomes, topics.Snapshots, topics.DeadLetters)
	}

	return names
}
