package baskets

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
)

func TestReturningCustomer(t *testing.T) {
	source := &elasticsearch.Source{ID: "o-1"}
	customerOf.Set(source, &customerv1.Customer{Orders: 2})

	basket := basketOf(source, &orderv1.OrderState{Customer: "ada"}).(Basket)

	assert.Equal(t, Customer{ID: "ada", Loyalty: "returning"}, basket.Customer)
}

func TestCustomerWithoutPurchases(t *testing.T) {
	basket := basketOf(&elasticsearch.Source{}, &orderv1.OrderState{Customer: "ada"}).(Basket)

	assert.Equal(t, "new", basket.Customer.Loyalty)
}

func TestCancelledOrderHasNoDocument(t *testing.T) {
	cancelled := &orderv1.OrderState{Status: orderv1.OrderStatus_ORDER_STATUS_CANCELLED}

	assert.Nil(t, basketOf(&elasticsearch.Source{}, cancelled))
}
