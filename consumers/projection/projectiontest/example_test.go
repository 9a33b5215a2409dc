package projectiontest_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow/consumers/projection/projectiontest"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
)

// The projection of daily sales counts only orders that have been paid.
func ExampleGiven() {
	_ = func(t *testing.T) { // the body of a test function
		projectiontest.Given(t, sales.Daily).
			When("o-1", &orderv1.OrderPlaced{Customer: "ada"}).
			Then("SELECT count(*) FROM daily_sales", "0")
	}
}
