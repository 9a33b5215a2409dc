// Package shoptest provides the aggregate types of examples/shop for tests.
package shoptest

import (
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/account"
)

// Order and Customer are the aggregate types of the shop. Account is the minimal aggregate type of package account,
// which does not belong to the shop.
var (
	Order    = aggregates.MustTypeOf(order.Aggregate)
	Customer = aggregates.MustTypeOf(customer.Aggregate)
	Account  = aggregates.MustTypeOf(account.Aggregate)
)

// Types returns the types of the shop.
func Types() []*aggregates.Type { return []*aggregates.Type{Order, Customer} }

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

// Codec returns the protobuf codec of an aggregate type.
func Codec(t *aggregates.Type) aggregates.Protobuf { return t.Codec.(aggregates.Protobuf) }

// Named returns an aggregate type that has only a name and command names, for tests of policies and of naming rules.
func Named(name string, commands ...string) *aggregates.Type {
	t := &aggregates.Type{
		Name:   name,
		Plural: name + "s",
		Funcs:  aggregates.Funcs{Initial: func() any { return nil }, Viewed: &emptypb.Empty{}},
	}
	for _, c := range commands {
		t.Commands = append(t.Commands, aggregates.Command{Type: c, Name: strings.ToLower(path.Ext(c)[1:])})
	}

	return t
}
