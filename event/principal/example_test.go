package principal_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
)

// A service signs a command. The signature is valid only for that exact command.
func ExampleSigner() {
	// In production, read the keys from a secret. `cqrsflow keys` generates a key.
	keys, err := principal.ParseKeyring("example:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=")
	if err != nil {
		log.Fatal(err)
	}

	signer := &principal.Signer{Keys: keys, As: principal.Principal{Kind: principal.Service, ID: "billing"}}
	command := event.Command{ID: "pay-o-1", Type: "order.v1.PayOrder", Aggregate: "order", Stream: "o-1"}
	body := []byte("{}")
	if err := signer.Sign(&command, "application/json", body); err != nil {
		log.Fatal(err)
	}

	for _, stream := range []event.StreamID{"o-1", "o-2"} {
		command.Stream = stream
		message := principal.MessageOf(&command, "application/json", body)
		sender, err := keys.Verify([]byte(command.Auth), &message, time.Now())
		fmt.Println(stream, sender, err == nil)
	}
	// Output:
	// o-1 service:billing true
	// o-2 anonymous false
}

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
