//go:build integration || full

package school_test

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/examples/school"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

const cardSecret = "shared with the provider"

// deliver sends a webhook as the payment provider does.
func deliver(t *testing.T, secret, body string) response {
	t.Helper()
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(body))
	return call(t, "", "POST /webhooks/cards "+body, fmt.Sprintf("X-Signature: %x", mac.Sum(nil)))
}

func TestCardWebhook(t *testing.T) {
	testmode.RequireServers(t)
	ctx := principal.WithTenant(t.Context(), "cards")
	wallets := cqrsflowtest.Client(t, school.Wallets)
	if _, err := wallets.Do(ctx, "ada", &schoolv1.OpenWallet{}); err != nil {
		t.Fatal(err)
	}

	const payment = `{"id": "pay-1", "organisation": "cards", "student": "ada", "cents": 500}`
	t.Run("a forged signature is rejected", func(t *testing.T) {
		forged := `{"id": "pay-0", "organisation": "cards", "student": "ada", "cents": 9000}`
		deliver(t, "guessed", forged).is(t, 401, "bad_signature")
	})

	t.Run("a rejection reaches the provider", func(t *testing.T) {
		deliver(t, cardSecret, `{"id": "pay-2", "organisation": "other", "student": "ada", "cents": 5}`).is(t, 409)
	})

	t.Run("a payment that is delivered twice counts once", func(t *testing.T) {
		deliver(t, cardSecret, payment).is(t, 204)
		deliver(t, cardSecret, payment).is(t, 204)

		// A rejection contains the current state, so no read model has to catch up.
		current, _ := wallets.Do(ctx, "ada", &schoolv1.OpenWallet{})
		if got := current.State.GetBalance(); got != 500 {
			t.Errorf("got the balance %d, want 500", got)
		}
	})
}
