package booking

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"

	bookingv1 "example.com/shop/booking/v1"
)

// Notice is the body of the provider's webhook.
type Notice struct {
	Booking event.StreamID `json:"booking"`
	Payment string         `json:"payment"`
	Cents   int64          `json:"cents"`
	// Status is "paid" or "declined".
	Status string `json:"status"`
}

// webhook returns the route at which the provider reports the results of payments.
func webhook(provider Provider, secret []byte) cqrsflow.Part {
	receive := func(_ http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
		notice, err := readSignedNotice(r, secret)
		if err != nil {
			return err
		}

		switch notice.Status {
		case "paid":
			// A notice can be old. After a restore, the booking may not know that the payment has been returned since.
			isRefunded, err := provider.IsRefunded(r.Context(), notice.Payment)
			if err != nil || isRefunded {
				return err
			}

			payment := &bookingv1.RecordPayment{Payment: notice.Payment, Cents: notice.Cents}
			return send(r.Context(), app, notice.Booking, payment)
		case "declined":
			return send(r.Context(), app, notice.Booking, &bookingv1.Release{Reason: "declined"})
		default:
			return cqrsflow.Problem(http.StatusBadRequest, "unknown_status", "The status must be paid or declined.")
		}
	}

	return cqrsflow.Route("POST /webhooks/payments", receive, cqrsflow.Public(), cqrsflow.AsService("payments"))
}

// readSignedNotice requires that the header X-Signature is the body's HMAC-SHA256 in hex. An empty secret matches
// nothing.
func readSignedNotice(r *http.Request, secret []byte) (notice Notice, err error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return notice, err
	}

	mac := hmac.New(sha256.New, secret)
	mac.Write(body)
	want := hex.EncodeToString(mac.Sum(nil))
	if len(secret) == 0 || !hmac.Equal([]byte(r.Header.Get("X-Signature")), []byte(want)) {
		return notice, cqrsflow.Problem(http.StatusUnauthorized, "bad_signature", "The signature does not match.")
	}

	if err := json.Unmarshal(body, &notice); err != nil {
		return notice, cqrsflow.Problem(http.StatusBadRequest, "malformed_request", "The body is not a notice.")
	}

	return notice, nil
}
