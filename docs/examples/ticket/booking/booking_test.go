package booking_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"

	"example.com/shop/booking"
	bookingv1 "example.com/shop/booking/v1"
)

// fakePayments accepts all payments, except with the providers "declining" and "unreliable".
type fakePayments struct {
	// isDown makes the calls of the provider "unreliable" fail.
	isDown atomic.Bool
	// refunded contains the IDs of the refunded payments as keys.
	refunded sync.Map
}

func (p *fakePayments) Charge(_ context.Context, provider, idempotencyKey string, _ int64) (string, error) {
	if provider == "declining" {
		return "", booking.ErrDeclined
	}
	if provider == "unreliable" && p.isDown.Load() {
		return "", errors.New("the provider does not respond")
	}

	return "payment for " + idempotencyKey, nil
}

func (p *fakePayments) Refund(_ context.Context, _, _, payment string) error {
	p.refunded.Store(payment, true)
	return nil
}

var payments fakePayments

func TestMain(m *testing.M) { cqrsflowtest.Main(m, cqrsflow.Config{}, booking.Parts(&payments)...) }

func book(t *testing.T, id event.StreamID, provider string) {
	t.Helper()
	command := &bookingv1.Book{Provider: provider, Cents: 900}
	_, err := cqrsflowtest.Client(t, booking.Aggregate).Do(t.Context(), id, command)
	if err != nil {
		t.Fatal(err)
	}
}

func isConfirmed(b *bookingv1.Booking) bool { return b.GetPayment() != "" && !b.GetCanceled() }

func TestPaymentConfirmsBooking(t *testing.T) {
	book(t, "paid", "reliable")
	cqrsflowtest.Await(t, booking.Aggregate, "paid", isConfirmed)
}

func TestDeclinedPaymentCancelsBooking(t *testing.T) {
	book(t, "declined", "declining")
	canceled := cqrsflowtest.Await(t, booking.Aggregate, "declined", (*bookingv1.Booking).GetCanceled)
	if canceled.Payment != "" {
		t.Errorf("got the payment %q, want none", canceled.Payment)
	}
}

func TestLatePaymentIsRefunded(t *testing.T) {
	payments.isDown.Store(true)
	book(t, "late", "unreliable")

	// The bookings of another provider do not wait.
	book(t, "unaffected", "reliable")
	cqrsflowtest.Await(t, booking.Aggregate, "unaffected", isConfirmed)

	cqrsflowtest.Advance(t, booking.TimeToPay)
	cqrsflowtest.Await(t, booking.Aggregate, "late", (*bookingv1.Booking).GetCanceled)

	payments.isDown.Store(false)
	refunded := cqrsflowtest.Await(t, booking.Aggregate, "late", (*bookingv1.Booking).GetRefunded)
	if _, isRefunded := payments.refunded.Load(refunded.Payment); !isRefunded {
		t.Errorf("the provider has not refunded the payment %q", refunded.Payment)
	}
}
