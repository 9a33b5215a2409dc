package schemas_test

import (
	"fmt"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/schemas"
)

func ExampleName() {
	fmt.Println(schemas.Name(&orderv1.OrderPlaced{}))
	// Output: order.v1.OrderPlaced
}
