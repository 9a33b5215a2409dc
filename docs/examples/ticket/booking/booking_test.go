package booking_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/web/gateway"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"example.com/shop/booking"
	bookingv1 "example.com/shop/booking/v1"
)

func TestMain(m *testing.M) {
	login := func(r *http.Request) (principal.Principal, error) {
		user := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		return principal.Principal{Kind: principal.User, ID: user}, nil
	}
	parts := append(booking.Parts(provider, webhookSecret), gateway.Part())
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: login}, parts...)
}

const price = 900

func announce(t *testing.T, concert event.StreamID, seats int32) {
	command := &bookingv1.Announce{Seats: seats, CentsPerSeat: price}
	_, err := cqrsflowtest.Client(t, booking.Concerts).Do(t.Context(), concert, command)
	require.NoError(t, err)
}

// hold books a seat without waiting for the payment.
func hold(t *testing.T, id event.StreamID, customer string) error {
	command := &bookingv1.Book{Customer: customer, Seats: 1}
	_, err := cqrsflowtest.Client(t, booking.Bookings).Do(cqrsflowtest.AsUser(t, customer), id, command)
	return err
}

// bookAndAwait books a seat over HTTP, and returns the booking's status after the awaited event.
func bookAndAwait(t *testing.T, id event.StreamID, customer string) string {
	url := fmt.Sprintf("%s/v1/bookings/%s/book", cqrsflowtest.Start(t).URL, id)
	body := fmt.Sprintf(`{"customer": %q, "seats": 1}`, customer)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	require.NoError(t, err)

	request.Header.Set("Authorization", "Bearer "+customer)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Idempotency-Key", string(id))
	request.Header.Set("Cqrs-Await", "booking.v1.Confirmed, booking.v1.Canceled")
	request.Header.Set("Prefer", "wait=60")
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)

	var accepted struct {
		Awaited struct{ State struct{ Status string } }
	}
	require.NoError(t, json.NewDecoder(response.Body).Decode(&accepted))
	return accepted.Awaited.State.Status
}

// whenCharged calls f in the background once the provider has begun the payment of a booking.
func whenCharged(t *testing.T, id event.StreamID, f func()) (wait func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-provider.chargeOf(id):
			f()
		case <-time.After(time.Minute):
			t.Errorf("the booking %s was not charged", id)
		}
	}()
	return func() { <-done }
}

// notify delivers a notice twice, as providers sometimes do.
func notify(t *testing.T, notice booking.Notice) {
	for range 2 {
		assert.NoError(t, deliver(t.Context(), cqrsflowtest.Start(t).URL, webhookSecret, notice))
	}
}

func paid(id event.StreamID) booking.Notice {
	return booking.Notice{Booking: id, Payment: "payment-" + string(id), Cents: price, Status: "paid"}
}

// awaitOneRefund returns the booking after the refund of a payment.
func awaitOneRefund(t *testing.T, notice booking.Notice) *bookingv1.Booking {
	state := cqrsflowtest.Await(t, booking.Bookings, notice.Booking, func(b *bookingv1.Booking) bool {
		return slices.Contains(b.Refunded, notice.Payment)
	})
	assert.Equal(t, 1, provider.countRefunds(notice.Payment))
	return state
}

func TestTheCallerAwaitsTheWebhook(t *testing.T) {
	announce(t, "jazz", 2)
	require.NoError(t, hold(t, "jazz:failing", "unreachable")) // must not delay other bookings

	defer whenCharged(t, "jazz:1", func() { notify(t, paid("jazz:1")) })()
	assert.Equal(t, booking.Confirmed, bookAndAwait(t, "jazz:1", "ada"))
	assert.Equal(t, booking.Confirmed, bookAndAwait(t, "jazz:1", "ada"), "a retry gets the same result")
	assert.ErrorContains(t, hold(t, "jazz:1", "ada"), "stream_exists")
	assert.ErrorContains(t, hold(t, "jazz:2", "bob"), "sold_out")
}

func TestADeclinedPaymentFreesTheSeat(t *testing.T) {
	announce(t, "folk", 1)
	assert.Equal(t, booking.Canceled, bookAndAwait(t, "folk:1", "insolvent"))

	defer whenCharged(t, "folk:2", func() { notify(t, booking.Notice{Booking: "folk:2", Status: "declined"}) })()
	assert.Equal(t, booking.Canceled, bookAndAwait(t, "folk:2", "ada"))
	assert.NoError(t, hold(t, "folk:3", "ada"))
}

func TestALatePaymentIsRefunded(t *testing.T) {
	announce(t, "opera", 1)
	defer whenCharged(t, "opera:1", func() { cqrsflowtest.Advance(t, booking.TimeToPay) })()
	assert.Equal(t, booking.Canceled, bookAndAwait(t, "opera:1", "ada"))
	assert.NoError(t, hold(t, "opera:2", "bob"))

	notify(t, paid("opera:1"))
	assert.Equal(t, booking.Canceled, awaitOneRefund(t, paid("opera:1")).Status)
}

func TestAPaymentWithoutAWebhookIsRefunded(t *testing.T) {
	announce(t, "soul", 1)
	provider.unreported.Store("soul:1", paid("soul:1").Payment)
	defer whenCharged(t, "soul:1", func() { cqrsflowtest.Advance(t, booking.TimeToPay) })()
	assert.Equal(t, booking.Canceled, bookAndAwait(t, "soul:1", "ada"))
	awaitOneRefund(t, paid("soul:1"))
}

func TestUnexpectedPayments(t *testing.T) {
	announce(t, "blues", 1)
	require.NoError(t, hold(t, "blues:1", "ada"))
	url := cqrsflowtest.Start(t).URL
	assert.ErrorContains(t, deliver(t.Context(), url, []byte("guessed"), paid("blues:1")), "401")
	assert.ErrorContains(t, deliver(t.Context(), url, webhookSecret, paid("blues:unknown")), "409")

	require.NoError(t, provider.Refund(t.Context(), "by hand", "returned"))
	notify(t, booking.Notice{Booking: "blues:1", Payment: "returned", Cents: price, Status: "paid"})

	tooLittle := booking.Notice{Booking: "blues:1", Payment: "too-little", Cents: 1, Status: "paid"}
	notify(t, tooLittle)
	assert.Equal(t, booking.Held, awaitOneRefund(t, tooLittle).Status)

	second := booking.Notice{Booking: "blues:1", Payment: "second", Cents: price, Status: "paid"}
	notify(t, paid("blues:1"))
	notify(t, second)
	assert.Equal(t, []string{"too-little", "second"}, awaitOneRefund(t, second).Refunded)
}

func TestACanceledConcertRefundsEverybody(t *testing.T) {
	const count = 130 // more than one call revokes
	announce(t, "rock", count+1)
	var payments []booking.Notice
	for i := range count {
		id := event.StreamID(fmt.Sprint("rock:", i))
		require.NoError(t, hold(t, id, "ada"))
		payments = append(payments, paid(id))
	}

	for _, payment := range payments[:count/2] {
		notify(t, payment)
	}

	_, err := cqrsflowtest.Client(t, booking.Concerts).Do(t.Context(), "rock", &bookingv1.CancelConcert{})
	require.NoError(t, err)
	assert.ErrorContains(t, hold(t, "rock:late", "bob"), "not_on_sale")

	// These payments arrive before or after their bookings are revoked.
	for _, payment := range payments[count/2:] {
		notify(t, payment)
	}

	for _, payment := range payments {
		assert.Equal(t, booking.Canceled, awaitOneRefund(t, payment).Status)
	}
}
