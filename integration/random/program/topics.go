package main

import (
	"context"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/outbound"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// deposits turns the records of the inbound topic into credits.
func deposits() cqrsflow.Part {
	return inbound.Part(inbound.Spec{
		Name: bank.Inbound, Topic: os.Getenv(bank.InboundTopicEnv), BeginAt: consumers.Start,
		On: inbound.JSON(onDeposit),
	})
}

func onDeposit(_ context.Context, _ *kgo.Record, deposit bank.Deposit) (inbound.Command[*bankv1.Credit], error) {
	depositor := &bankv1.Person{Id: deposit.PersonID, Name: deposit.Name}
	return inbound.Command[*bankv1.Credit]{
		Tenant: deposit.Tenant,
		Stream: event.StreamID(deposit.Account),
		ID:     deposit.Ref,
		Body:   &bankv1.Credit{Ref: deposit.Ref, Amount: deposit.Amount, Person: depositor},
	}, nil
}

// credits publishes the ref of each credit, with the account as the key.
func credits() cqrsflow.Part {
	publish := func(e *event.Recorded, body *bankv1.Credited) ([]outbound.Record, error) {
		return []outbound.Record{{Key: []byte(e.Tenant + "/" + string(e.Stream)), Value: []byte(body.Ref)}}, nil
	}
	return outbound.Part(outbound.Spec{
		Name: bank.Outbound, Topic: os.Getenv(bank.OutboundTopicEnv), BeginAt: consumers.Start, AcceptErased: true,
		On: []outbound.Handler{outbound.Raw(publish)},
	})
}
