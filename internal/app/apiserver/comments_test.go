package apiserver_test

import (
	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

func init() { apiserver.ShopComments = shopComments }

// shopComments returns the comments of the shop's schemas.
func shopComments() map[string]string {
	entries := []program.Entry{{Schema: order.Schema}, {Schema: customer.Schema}}
	resolved, err := program.NewCatalog(program.Builtins{}, entries...)
	if err != nil {
		panic(err) // the schemas are compiled in, so this is a programming error
	}

	return resolved.Comments
}
