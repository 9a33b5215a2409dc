package booking_test

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"

	"example.com/shop/booking"
)

var webhookSecret = []byte("only the provider and the shop know this")

// fakeProvider begins payments, whose results the tests report. It never responds for the customer "unreachable".
type fakeProvider struct {
	mu sync.Mutex
	// charges and refunds contain the bookings and the payments of the calls, by idempotency key.
	charges, refunds map[string]string
	// charged contains a channel for each booking, which is closed at its first charge.
	charged sync.Map
	// unreported contains the successful payments without a webhook, by booking.
	unreported sync.Map
}

var provider = &fakeProvider{charges: map[string]string{}, refunds: map[string]string{}}

func (p *fakeProvider) Charge(_ context.Context, idempotencyKey, id, customer string, _ int64) error {
	switch customer {
	case "insolvent":
		return booking.ErrDeclined
	case "unreachable":
		return errors.New("the provider does not respond")
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.charges[idempotencyKey] == "" {
		p.charges[idempotencyKey] = id
		close(p.chargeOf(event.StreamID(id))) // panics if a booking is charged with two keys
	}

	return nil
}

func (p *fakeProvider) chargeOf(id event.StreamID) chan struct{} {
	charged, _ := p.charged.LoadOrStore(id, make(chan struct{}))
	return charged.(chan struct{})
}

func (p *fakeProvider) Void(_ context.Context, id string) (string, error) {
	payment, _ := p.unreported.LoadOrStore(id, "")
	return payment.(string), nil
}

func (p *fakeProvider) Refund(_ context.Context, idempotencyKey, payment string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refunds[idempotencyKey] = payment
	return nil
}

func (p *fakeProvider) IsRefunded(_ context.Context, payment string) (bool, error) {
	return p.countRefunds(payment) > 0, nil
}

func (p *fakeProvider) countRefunds(payment string) (count int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, refunded := range p.refunds {
		if refunded == payment {
			count++
		}
	}

	return count
}

// deliver calls the webhook, and fails unless the response is 200.
func deliver(ctx context.Context, baseURL string, secret []byte, notice booking.Notice) error {
	body, err := json.Marshal(notice)
	if err != nil {
		return err
	}

	url := baseURL + "/webhooks/payments"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}

	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	request.Header.Set("X-Signature", hex.EncodeToString(mac.Sum(nil)))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the webhook has responded with %s", response.Status)
	}

	return nil
}
