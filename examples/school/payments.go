package school

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// Payments credits the bank's payments to the students' wallets. A payment that comes before its wallet has been opened
// waits for up to three days.
var Payments = inbound.Spec{
	Name:     "payments",
	Topic:    "bank.payments",
	BeginAt:  consumers.Start,
	On:       inbound.JSON(onBankPayment),
	RetryOn:  []string{"wallet_unknown"},
	RetryFor: 72 * time.Hour,
}

// BankPayment is the value of a record in the bank's topic. The record's key is the payer's account.
type BankPayment struct {
	ID           string    `json:"id"`
	Status       string    `json:"status"`
	Organisation string    `json:"organisation"`
	Student      string    `json:"student"`
	Cents        int32     `json:"cents"`
	BookedAt     time.Time `json:"bookedAt,omitzero"` // missing while the payment is pending
}

type receivePaymentCommand = inbound.Command[*schoolv1.ReceivePayment]

func onBankPayment(_ context.Context, _ *kgo.Record, payment BankPayment) (receivePaymentCommand, error) {
	if payment.Status == "pending" { // the bank sends the payment again when it is booked
		return receivePaymentCommand{}, consumers.ErrSkip
	}
	if payment.ID == "" {
		return receivePaymentCommand{}, errors.New("the payment has no ID, so its duplicates cannot be recognized")
	}

	return receivePaymentCommand{
		Tenant: payment.Organisation,
		Stream: event.StreamID(payment.Student),
		ID:     payment.ID,
		Time:   payment.BookedAt,
		Body:   &schoolv1.ReceivePayment{Amount: payment.Cents},
	}, nil
}

func receivePayment(tx *decider.Tx, cmd *schoolv1.ReceivePayment) error {
	_, err := wallets.Do(tx, tx.Stream, &schoolv1.Credit{Amount: cmd.Amount})
	return err
}
