// Package model computes the expected orders and customers without any of the code under test.
package model

import (
	"cmp"
	"maps"
	"slices"
)

// Order is an order on which the log and all read models must agree. Amounts are in cents of US dollars.
type Order struct {
	Customer string
	Status   string
	Version  int64
	Units    int64
	Cents    int64
	// Day is the UTC date of its payment, such as 1997-01-31; empty if it was not paid.
	Day string
}

// Customer holds the totals of a customer's paid orders, and the days of the first and the last payment.
type Customer struct {
	Orders   int64
	Units    int64
	Cents    int64
	FirstDay string
	LastDay  string
}

// Day contains the totals of the orders that were paid on one day.
type Day struct {
	Orders int64
	Units  int64
	Cents  int64
}

// Totals holds the totals of all orders. Customers is the number of customers with a paid order.
type Totals struct {
	Orders    int64
	Customers int64
	Units     int64
	Cents     int64
}

// Shop contains all orders by ID.
type Shop map[string]Order

// Customers returns the totals of the paid orders by customer.
func (s Shop) Customers() map[string]Customer {
	customers := map[string]Customer{}
	for _, order := range s {
		if order.Day == "" {
			continue
		}

		customer, ok := customers[order.Customer]
		if !ok {
			customer.FirstDay = order.Day
			customer.LastDay = order.Day
		}

		customer.Orders++
		customer.Units += order.Units
		customer.Cents += order.Cents
		customer.FirstDay = min(customer.FirstDay, order.Day)
		customer.LastDay = max(customer.LastDay, order.Day)
		customers[order.Customer] = customer
	}

	return customers
}

// Days returns the totals of the paid orders by day.
func (s Shop) Days() map[string]Day {
	out := map[string]Day{}
	for _, o := range s {
		if o.Day != "" {
			d := out[o.Day]
			out[o.Day] = Day{Orders: d.Orders + 1, Units: d.Units + o.Units, Cents: d.Cents + o.Cents}
		}
	}

	return out
}

// Totals returns the totals of all orders.
func (s Shop) Totals() Totals {
	t := Totals{Orders: int64(len(s)), Customers: int64(len(s.Customers()))}
	for _, o := range s {
		t.Units += o.Units
		t.Cents += o.Cents
	}

	return t
}

// Add adds the orders of another shop.
func (s Shop) Add(other Shop) { maps.Copy(s, other) }

// BestCustomer returns the customer with the most paid orders. In a tie, the lowest ID wins.
func (s Shop) BestCustomer() (id string, c Customer) {
	all := s.Customers()
	id = slices.MaxFunc(slices.Sorted(maps.Keys(all)), func(a, b string) int {
		return cmp.Or(cmp.Compare(all[a].Orders, all[b].Orders), cmp.Compare(b, a))
	})
	return id, all[id]
}
