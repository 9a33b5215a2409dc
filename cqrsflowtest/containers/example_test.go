package containers_test

import (
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest/containers"
	"github.com/cqrsflow/cqrsflow/examples/shop"
)

// This is the body of a package's TestMain. The containers start when the first test needs them.
func Example() {
	var m *testing.M // the parameter of TestMain
	cqrsflowtest.MainOn(m, containers.Start, cqrsflow.Config{}, shop.Parts()...)
}
