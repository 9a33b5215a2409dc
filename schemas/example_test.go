package schemas_test

import (
	"fmt"
	"log"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Unmarshal accepts an enum value by its name or by its word. JSON always writes the word.
func ExampleJSON() {
	var state orderv1.OrderState
	if err := schemas.Unmarshal(schemas.ContentTypeJSON, []byte(`{"status": "ORDER_STATUS_PLACED"}`),
		&state); err != nil {
		log.Fatal(err)
	}

	text, err := schemas.JSON(&state)
	if err != nil {
		log.Fatal(err)
	}

	fmt.Println(schemas.Name(&state), string(text))
	// Output: order.v1.OrderState {"status":"placed"}
}
