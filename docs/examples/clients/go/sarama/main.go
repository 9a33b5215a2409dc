// This program places orders in the sample shop with sarama, and prints the replies.
//
//	go run ./sarama BROKER ORDER_ID...
package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
)

const body = `{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: sarama BROKER ORDER_ID...")
	}
	if err := place(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func place(broker string, orders []string) error {
	cfg := sarama.NewConfig()
	cfg.Producer.Partitioner = sarama.NewMurmur2Partitioner // the default is FNV-1a
	cfg.Producer.RequiredAcks = sarama.WaitForAll
	cfg.Producer.Idempotent = true
	cfg.Net.MaxOpenRequests = 1          // required by Idempotent
	cfg.Producer.Return.Successes = true // required by SyncProducer
	cfg.Consumer.IsolationLevel = sarama.ReadCommitted

	consumer, err := sarama.NewConsumer([]string{broker}, cfg)
	if err != nil {
		return err
	}
	defer consumer.Close()

	// This reply topic has one partition. To read several, use sarama.NewConsumerGroup.
	inbox, err := consumer.ConsumePartition("dev.replies", 0, sarama.OffsetNewest)
	if err != nil {
		return err
	}
	defer inbox.Close()

	sender, err := sarama.NewSyncProducer([]string{broker}, cfg)
	if err != nil {
		return err
	}
	defer sender.Close()

	pending := map[string]bool{}
	var commands []*sarama.ProducerMessage
	for _, order := range orders {
		id := rand.Text()
		pending[id] = true
		commands = append(commands, &sarama.ProducerMessage{
			Topic: "cqrsflow.order.commands",
			Key:   sarama.StringEncoder(order),
			Value: sarama.StringEncoder(body),
			Headers: []sarama.RecordHeader{
				{Key: []byte("ce_type"), Value: []byte("order.v1.PlaceOrder")},
				{Key: []byte("ce_id"), Value: []byte(id)},
			},
		})
	}
	if err := sender.SendMessages(commands); err != nil {
		return err
	}

	timeout := time.After(time.Minute)
	for len(pending) > 0 {
		select {
		case <-timeout:
			return fmt.Errorf("%d commands have no reply", len(pending))
		case msg, open := <-inbox.Messages():
			if !open {
				return fmt.Errorf("the consumer has stopped, and %d commands have no reply", len(pending))
			}

			var reply struct{ CommandID string }
			if err := json.Unmarshal(msg.Value, &reply); err != nil {
				return err
			}
			if pending[reply.CommandID] {
				delete(pending, reply.CommandID)
				fmt.Println(string(msg.Value))
			}
		}
	}

	return nil
}
