package main

import (
	"log"
	"sync"

	"github.com/IBM/sarama"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/shop"
)

// processor decides the commands.
type processor struct {
	setup.Settings
	client   sarama.Client
	producer sarama.AsyncProducer
}

// pending is a command whose records are on their way to the brokers.
type pending struct {
	command *sarama.ConsumerMessage
	sent    sync.WaitGroup
	table   *sarama.ProducerMessage // the order's record in the compacted topic
}

func newProcessor(s setup.Settings) *processor {
	config := setup.Sarama("producer")
	config.Producer.Partitioner = sarama.NewManualPartitioner // the partition of the command
	client := setup.Must(sarama.NewClient(s.Brokers, config))
	producer := setup.Must(sarama.NewAsyncProducerFromClient(client))
	go func() { log.Fatal(<-producer.Errors()) }()
	go func() {
		for m := range producer.Successes() {
			m.Metadata.(*pending).sent.Done()
		}
	}()

	return &processor{Settings: s, client: client, producer: producer}
}

// run decides the commands of a partition. It marks their offsets in order, as their records are acknowledged.
func (p *processor) run(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) {
	orders := openTable(p.client, p.Name("table"), claim.Partition(), p.DataDir)
	defer orders.close()

	queue := make(chan *pending, 10000)
	go func() {
		defer close(queue)
		for m := range claim.Messages() {
			queue <- p.decide(orders, m)
		}
	}()
	for c := range queue {
		c.sent.Wait()
		orders.reached(c.table.Offset)
		session.MarkMessage(c.command, "")
	}
}

// decide decides a command and begins to send its records. After a crash, the local store can have a decision whose
// records never reached Kafka. So the records of a known command are sent again.
func (p *processor) decide(orders *table, m *sarama.ConsumerMessage) *pending {
	c := &pending{command: m}
	order := orders.get(m.Key)
	d, known := order.Known(header(m, "ce_id"))
	if !known {
		command, err := shop.Decode(header(m, "ce_type"), m.Value)
		if err != nil {
			command = nil // rejected as unknown
		}
		d = order.Decide(header(m, "ce_id"), m.Timestamp, command)
		order.Apply(d)
	}

	c.table = p.send(c, "table", orders.put(order), nil)
	if d.Event != nil {
		p.send(c, "events", setup.Must(proto.Marshal(d.Event)), d.EventHeaders())
	}
	p.send(c, "outcomes", []byte(d.Code), d.OutcomeHeaders())

	return c
}

func (p *processor) send(c *pending, kind string, value []byte, headers map[string]string) *sarama.ProducerMessage {
	m := &sarama.ProducerMessage{
		Topic: p.Name(kind), Partition: c.command.Partition, Metadata: c,
		Key: sarama.ByteEncoder(c.command.Key), Value: sarama.ByteEncoder(value),
	}
	for k, v := range headers {
		m.Headers = append(m.Headers, sarama.RecordHeader{Key: []byte(k), Value: []byte(v)})
	}
	c.sent.Add(1)
	p.producer.Input() <- m

	return m
}
