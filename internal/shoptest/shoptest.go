// Package shoptest has the aggregate types of cqrsflow and of examples/shop for tests.
package shoptest

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/domain/account"
	"github.com/cqrsflow/cqrsflow/domain/experiment"
	"github.com/cqrsflow/cqrsflow/domain/user"

	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// The types of the features and of the shop.
var (
	User       = aggregates.Must(user.Aggregate.Type())
	Experiment = aggregates.Must(experiment.Aggregate.Type())
	Order      = aggregates.Must(order.Aggregate.Type())
	Customer   = aggregates.Must(customer.Aggregate.Type())
)

// Types returns all aggregate types that cmd/cqrsflow has.
func Types() []*aggregates.Type { return []*aggregates.Type{User, Experiment, Order, Customer} }

// Names returns the names of Types.
func Names() (names []string) {
	for _, t := range Types() {
		names = append(names, t.Name)
	}
	return names
}

// Lookup returns the type with that name.
func Lookup(name string) (*aggregates.Type, bool) {
	all := Types()
	if i := slices.IndexFunc(all, func(t *aggregates.Type) bool { return t.Name == name }); i >= 0 {
		return all[i], true
	}
	return nil, false
}

// Account is the smallest aggregate type. It is not among Types.
var Account = aggregates.Must(account.Aggregate.Type())

// Codec returns the registries of a type.
func Codec(t *aggregates.Type) aggregates.Protobuf { return t.Codec.(aggregates.Protobuf) }
