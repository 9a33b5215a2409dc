// Command sarama is a pipeline without transactions, written by hand on sarama and goleveldb. The orders are in a local
// store with a compacted topic behind it. Records are sent without waiting, and the offset of a command is committed
// once its records are acknowledged. Two more consumer groups write the rows in batches.
//
// It delivers events at least once. See benchmarks/README.md.
package main

import (
	"context"

	"github.com/IBM/sarama"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
)

func main() {
	s := setup.Parse()

	// Commits do not wait for the disk, because the rows can be rebuilt from the topics.
	config := setup.Must(pgxpool.ParseConfig(s.Postgres))
	config.ConnConfig.RuntimeParams["synchronous_commit"] = "off"
	db := setup.Must(pgxpool.NewWithConfig(context.Background(), config))

	go consume(s, "history", s.Name("events"), sink(db, history))
	go consume(s, "list", s.Name("table"), sink(db, list))
	consume(s, "decide", s.Name("commands"), newProcessor(s).run)
}

// handler handles one partition for as long as the process has it.
type handler func(sarama.ConsumerGroupSession, sarama.ConsumerGroupClaim)

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	h(session, claim)

	return nil
}

// consume reads a topic in a group, and never returns.
func consume(s setup.Settings, name, topic string, h handler) {
	group := setup.Must(sarama.NewConsumerGroup(s.Brokers, s.Name(name), setup.Sarama(name)))
	for {
		setup.Check(group.Consume(context.Background(), []string{topic}, h))
	}
}

func header(m *sarama.ConsumerMessage, name string) string {
	for _, h := range m.Headers {
		if string(h.Key) == name {
			return string(h.Value)
		}
	}

	return ""
}
