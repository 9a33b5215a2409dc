package documents_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/examples/shop/customer"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// documented returns a fixture that serves the documents of the shop.
func documented(t *testing.T, changes ...func(*apitest.Setup)) *apitest.Fixture {
	t.Helper()
	f := apitest.New(t, changes...)
	f.Config.Comments = shopComments(t)
	require.NoError(t, f.BuildDocuments())
	return f
}

// shopComments returns the comments of the shop's schemas.
func shopComments(t *testing.T) map[string]string {
	t.Helper()
	entries := []program.Entry{{Schema: order.Schema}, {Schema: customer.Schema}}
	catalog, err := program.NewCatalog(program.Builtins{}, entries...)
	require.NoError(t, err)
	return catalog.Comments
}
