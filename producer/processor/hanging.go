package processor

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/txn"
	"github.com/cqrsflow/cqrsflow/topology"
)

// newHangingResolver returns what finds and ends the hanging transactions of processors.
func newHangingResolver(admin *kgo.Client, kafka []kgo.Opt, group string, log *slog.Logger) txn.Hanging {
	return txn.Hanging{Admin: admin, Kafka: kafka, Prefix: group + "-", Log: log}
}

func (w *worker) hangingResolver() txn.Hanging {
	return newHangingResolver(w.p.admin, w.p.cfg.Kafka, w.p.cfg.group, w.log)
}

// writtenPartitions returns the partitions that the worker's last transaction may include: that of the group's offsets,
// and its own.
func (w *worker) writtenPartitions(offsets kadm.TopicsSet) kadm.TopicsSet {
	in := kadm.TopicsSet{}
	in.Merge(offsets)
	w.mu.Lock()
	defer w.mu.Unlock()
	for tp := range w.mu.owned {
		topics := topology.TopicsOf(w.p.cfg.Prefix, w.p.types[tp.topic].Name)
		in.Add(topics.Events, tp.number)
		in.Add(topics.Outcomes, tp.number)
		in.Add(topics.Snapshots, tp.number)
		in.Add(topics.DeadLetters, tp.number)
	}

	return in
}
