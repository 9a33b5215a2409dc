package principal_test

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// A service can select a tenant. A user always acts in the user's own tenant.
func ExampleWithTenant() {
	ctx := principal.WithTenant(context.Background(), "acme")

	service := principal.Principal{Kind: principal.Service, ID: "billing"}
	fmt.Println(principal.Tenant(principal.NewContext(ctx, service)))

	user := principal.Principal{Kind: principal.User, ID: "ada", Tenant: "globex"}
	fmt.Println(principal.Tenant(principal.NewContext(ctx, user)))
	// Output:
	// acme
	// globex
}
