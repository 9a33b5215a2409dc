package schemas_test

import (
	"fmt"
	"log"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// ParseJSON accepts an enum value by its name or by its word. JSON always writes the word.
func ExampleJSON() {
	var state orderv1.OrderState
	if err := schemas.ParseJSON([]byte(`{"status": "ORDER_STATUS_PLACED"}`), &state); err != nil {
		log.Fatal(err)
	}

	text, err := schemas.JSON(&state)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(string(text))
	// Output: {"status":"placed"}
}

// A custom route checks a body in the same way as the built-in routes.
func ExampleValidate() {
	for _, invalid := range schemas.Validate(&orderv1.PlaceOrder{Customer: "ada"}) {
		fmt.Println(invalid.Field)
	}
	// Output: lines
}
