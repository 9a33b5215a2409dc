// This program places orders in the sample shop with kafka-go, and prints the replies.
//
//	go run ./kafka-go BROKER ORDER_ID...
package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/segmentio/kafka-go"
)

const body = `{"customer":"ada","lines":[{"sku":"cd-1","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: kafka-go BROKER ORDER_ID...")
	}
	if err := place(os.Args[1], os.Args[2:]); err != nil {
		log.Fatal(err)
	}
}

func place(broker string, orders []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	writer := &kafka.Writer{
		Addr:         kafka.TCP(broker),
		Topic:        "cqrsflow.order.commands",
		Balancer:     kafka.Murmur2Balancer{}, // the default is round-robin
		RequiredAcks: kafka.RequireAll,        // the default waits for no acknowledgement
		BatchTimeout: 5 * time.Millisecond,    // the default delays each write by a second
	}
	defer writer.Close()

	pending := map[string]bool{}
	var commands []kafka.Message
	for _, order := range orders {
		id := rand.Text()
		pending[id] = true
		commands = append(commands, kafka.Message{
			Key:   []byte(order),
			Value: []byte(body),
			Headers: []kafka.Header{
				{Key: "ce_type", Value: []byte("order.v1.PlaceOrder")},
				{Key: "ce_id", Value: []byte(id)},
			},
		})
	}
	if err := writer.WriteMessages(ctx, commands...); err != nil {
		return err
	}

	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:        []string{broker},
		GroupID:        "example-kafka-go",
		Topic:          "dev.replies",
		IsolationLevel: kafka.ReadCommitted,
		MaxWait:        500 * time.Millisecond, // Close waits for the last fetch
	})
	defer reader.Close()

	for len(pending) > 0 {
		msg, err := reader.ReadMessage(ctx)
		if err != nil {
			return fmt.Errorf("%d commands have no reply: %w", len(pending), err)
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

	return nil
}
