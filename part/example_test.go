package part_test

import (
	"log"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/examples/shop/purchases"
	"github.com/cqrsflow/cqrsflow/part"
)

// The part of a reactor is a cqrsflow.Part.
func Example() {
	parts := []part.Part{reactor.Part(purchases.Reactor)}
	if _, err := cqrsflow.New(cqrsflow.Config{}, parts...); err != nil {
		log.Fatal(err)
	}
}
