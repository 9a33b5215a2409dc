package principal_test

import (
	"context"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event/principal"
)

// Commands and reads with this context run as the user ada.
func ExampleNewContext() {
	ctx := principal.NewContext(context.Background(), principal.Principal{Kind: principal.User, ID: "ada"})

	caller := principal.FromContext(ctx)
	fmt.Println(caller.ID)
	// Output: ada
}
