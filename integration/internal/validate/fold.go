package validate

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// Shop computes the orders from their events.
func (l *Log) Shop() (model.Shop, error) {
	shop := model.Shop{}
	for i := range l.Events {
		evt := &l.Events[i]
		if evt.Aggregate != "order" {
			continue
		}

		order := shop[evt.Key]
		order.Version++
		switch evt.Headers["ce_type"] {
		case "order.v1.OrderPlaced":
			var body orderv1.OrderPlaced
			if err := decode(evt, &body); err != nil {
				return nil, err
			}

			cents, err := Cents(body.GetTotal())
			if err != nil {
				return nil, fmt.Errorf("%s: %w", evt, err)
			}

			order.Customer = body.GetCustomer()
			order.Status = "placed"
			order.Cents = cents
			for _, line := range body.GetLines() {
				order.Units += int64(line.GetQuantity())
			}
		case "order.v1.OrderPaid":
			var body orderv1.OrderPaid
			if err := decode(evt, &body); err != nil {
				return nil, err
			}

			at, err := time.Parse(time.RFC3339Nano, evt.Headers["ce_time"])
			if err != nil || !body.GetPaidAt().AsTime().Equal(at) {
				return nil, fmt.Errorf("%s: paid at %v, but its header has %q",
					evt, body.GetPaidAt().AsTime(), evt.Headers["ce_time"])
			}

			order.Status = "paid"
			order.Day = at.UTC().Format(time.DateOnly)
		case "order.v1.OrderShipped":
			order.Status = "shipped"
		case "order.v1.OrderDelivered":
			order.Status = "delivered"
		case "order.v1.OrderCancelled":
			order.Status = "cancelled"
		case "order.v2.OrderAnnotated":
		default:
			return nil, fmt.Errorf("%s: %s is not expected here", evt, evt.Headers["ce_type"])
		}

		shop[evt.Key] = order
	}

	return shop, nil
}

// Customers computes the customers from their events. It returns an error if an order is recorded twice.
func (l *Log) Customers() (map[string]model.Customer, error) {
	customers := map[string]model.Customer{}
	orders := map[string]string{}
	for i := range l.Events {
		evt := &l.Events[i]
		if evt.Aggregate != "customer" {
			continue
		}

		var purchase customerv1.PurchaseRecorded
		if err := decode(evt, &purchase); err != nil {
			return nil, err
		}

		if recordedFor, ok := orders[purchase.GetOrder()]; ok {
			return nil, fmt.Errorf("%s: order %s was already recorded for %s", evt, purchase.GetOrder(), recordedFor)
		}

		orders[purchase.GetOrder()] = evt.Key
		cents, err := Cents(purchase.GetTotal())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", evt, err)
		}

		day := purchase.GetPurchasedAt().AsTime().UTC().Format(time.DateOnly)
		customer, ok := customers[evt.Key]
		if !ok {
			customer.FirstDay, customer.LastDay = day, day
		}

		customers[evt.Key] = model.Customer{
			Orders:   customer.Orders + 1,
			Units:    customer.Units + int64(purchase.GetUnits()),
			Cents:    customer.Cents + cents,
			FirstDay: min(customer.FirstDay, day),
			LastDay:  max(customer.LastDay, day),
		}
	}

	return customers, nil
}

// decode unmarshals the protobuf value of a record.
func decode(r *Record, m proto.Message) error {
	if ct := r.Headers["content-type"]; ct != "application/protobuf" {
		return fmt.Errorf("%s: content type %q", r, ct)
	}

	if err := proto.Unmarshal(r.Value, m); err != nil {
		return fmt.Errorf("%s: %w", r, err)
	}

	return nil
}

// Cents converts an amount of US dollars to cents.
func Cents(m *typev1.Money) (int64, error) { return cents(m.GetAmount(), m.GetCurrency()) }

func cents(amount, currency string) (int64, error) {
	whole, fraction, _ := strings.Cut(amount, ".")
	if currency != "USD" || len(fraction) > 2 || whole == "" {
		return 0, fmt.Errorf("%q %q is not an amount of US dollars", amount, currency)
	}

	// Pad the fraction to two digits.
	return strconv.ParseInt(whole+(fraction + "00")[:2], 10, 64)
}
