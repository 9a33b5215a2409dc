package producer_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// A separate program sends commands to a running application through Kafka. Inside the application, use
// cqrsflow.Client instead.
func ExampleClient() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	publisher, err := producer.NewPublisher(ctx, producer.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers("localhost:9092")},
		Aggregates: []string{order.Name},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer publisher.Close()
	orders, err := producer.NewClient(publisher, order.Aggregate)
	if err != nil {
		log.Fatal(err)
	}

	// With the same ID, a repeated payment is not executed twice.
	paid, err := orders.Do(ctx, "o-1", &orderv1.PayOrder{}, producer.WithID("pay-o-1"))
	if r, ok := errors.AsType[*event.Rejection](err); ok {
		fmt.Println("rejected:", r.Code, "the order is", paid.State.GetStatus())
		return
	}

	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(paid.State.GetTotal().GetAmount())
}
