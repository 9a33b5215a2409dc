package main

import (
	"context"
	"encoding/json"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// contacts copies the names of credits to another system, and removes them there when they are erased.
func contacts() cqrsflow.Part {
	return subscriber.Part(subscriber.Spec{
		Name: bank.Contacts, BeginAt: consumers.Start, StoresPersonalData: true, AcceptErased: true,
		Timeout: 2 * time.Second, RetryFor: 30 * time.Minute,
		On: []subscriber.Handler{subscriber.On(addContact), subscriber.On(removeContact)},
	})
}

func addContact(ctx context.Context, e *event.Recorded, body *bankv1.Credited) error {
	if body.Person.GetName() == "" {
		return nil
	}

	return changeContact(ctx, e, body.Person.Id, body.Person.Name)
}

func removeContact(ctx context.Context, e *event.Recorded, body *decider.Forgotten) error {
	return changeContact(ctx, e, body.Subject, "")
}

func changeContact(ctx context.Context, e *event.Recorded, personID, name string) error {
	line, err := json.Marshal(bank.ContactChange{
		At: time.Now(), Tenant: e.Tenant, Account: string(e.Stream), Version: int64(e.Version),
		PersonID: personID, Name: name,
	})
	if err != nil {
		return err
	}

	return callOtherSystem(ctx, e, bank.ContactsFile(os.Getenv(bank.DefectsEnv)), string(line))
}
