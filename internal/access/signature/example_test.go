package signature_test

import (
	"fmt"
	"log"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// A service signs a command. The signature is valid only for that exact command.
func ExampleSigner() {
	// In production, read the keys from a secret. `cqrsflow keys` generates a key.
	keys, err := signature.ParseKeyring("example:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=")
	if err != nil {
		log.Fatal(err)
	}

	signer := &signature.Signer{Keys: keys, As: principal.Principal{Kind: principal.Service, ID: "billing"}}
	command := wire.Command{ID: "pay-o-1", Type: "order.v1.PayOrder", Aggregate: "order", Stream: "o-1"}
	body := []byte("{}")
	if err := signer.Sign(&command, "application/json", body); err != nil {
		log.Fatal(err)
	}

	for _, stream := range []event.StreamID{"o-1", "o-2"} {
		command.Stream = stream
		message := signature.MessageOf("cqrsflow.order.commands", &command, "application/json", body)
		sender, err := keys.Verify([]byte(command.Auth), &message, time.Now())
		fmt.Println(stream, sender, err == nil)
	}
	// Output:
	// o-1 service:billing true
	// o-2 anonymous false
}
