package depot

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"

	"github.com/cqrsflow/cqrsflow"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/producer"
)

// PaymentWebhook returns the route at which the payment provider reports payments.
func PaymentWebhook(secret []byte) cqrsflow.Part {
	receive := func(_ http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}

		if !hasSignature(body, secret, r.Header.Get("X-Signature")) {
			return cqrsflow.Problem(http.StatusUnauthorized, "bad_signature", "The signature does not match.")
		}

		var payment struct{ ID, Parcel string }
		if err := json.Unmarshal(body, &payment); err != nil || payment.ID == "" {
			return cqrsflow.Problem(http.StatusBadRequest, "malformed_request", "The body is not a payment.")
		}

		parcels, err := cqrsflow.Client(app, Parcels)
		if err != nil {
			return err
		}

		command := &depotv1.Pay{Payment: payment.ID}
		_, err = parcels.Do(r.Context(), event.StreamID(payment.Parcel), command,
			producer.WithIdempotencyKey(payment.ID))
		return err // nil becomes an empty response with the status 200
	}

	return cqrsflow.Route("POST /webhooks/payments", receive, cqrsflow.Public(), cqrsflow.AsService("payments"))
}

// hasSignature reports whether signature is the body's HMAC-SHA256 in hex. An empty secret matches nothing.
func hasSignature(body, secret []byte, signature string) bool {
	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	return len(secret) > 0 && hmac.Equal([]byte(signature), []byte(hex.EncodeToString(mac.Sum(nil))))
}

// PaymentPolicy lets the webhook record payments, and nothing else.
var PaymentPolicy = cqrsflow.Policies(`@id("payments")
permit (principal == Service::"payments", action == Action::"depot.v1.Pay", resource);`)
