package xlsx_test

import (
	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/imports/xlsx"
)

// This program can run `import order/pay payments.xlsx --stream order --key receipt`.
func ExamplePart() {
	cli.Main(cqrsflow.Aggregate(order.Aggregate), xlsx.Part())
}
