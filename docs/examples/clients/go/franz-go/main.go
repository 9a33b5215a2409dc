// This program places orders in the sample shop with franz-go, and prints the replies.
//
//	go run ./franz-go BROKER ORDER_ID...
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const body = `{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: franz-go BROKER ORDER_ID...")
	}
	if err := place(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func place(broker string, orders []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	client, err := kgo.NewClient( // murmur2, acks=all and idempotence are the defaults
		kgo.SeedBrokers(broker),
		kgo.ConsumerGroup("example-franz-go"),
		kgo.ConsumeTopics("dev.replies"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	if err != nil {
		return err
	}
	defer client.Close()

	pending := map[string]bool{}
	var commands []*kgo.Record
	for _, order := range orders {
		id := rand.Text()
		pending[id] = true
		commands = append(commands, &kgo.Record{
			Topic: "cqrsflow.order.commands",
			Key:   []byte(order),
			Value: []byte(body),
			Headers: []kgo.RecordHeader{
				{Key: "ce_type", Value: []byte("order.v1.PlaceOrder")},
				{Key: "ce_id", Value: []byte(id)},
			},
		})
	}
	if err := client.ProduceSync(ctx, commands...).FirstErr(); err != nil {
		return err
	}

	for len(pending) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("%d commands have no reply: %w", len(pending), err)
		}

		for _, msg := range fetches.Records() {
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
