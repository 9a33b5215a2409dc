package school

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
)

// cardPayment is the body of the payment provider's webhook.
type cardPayment struct {
	ID           string `json:"id"`
	Organisation string `json:"organisation"`
	Student      string `json:"student"`
	Cents        int32  `json:"cents"`
}

// CardWebhook returns the route at which a payment provider reports card payments. The provider signs each body with
// the shared secret. The route acts as the service "cards", which school.cedar permits only to top up wallets.
func CardWebhook(secret string) cqrsflow.Part {
	handle := func(w http.ResponseWriter, r *http.Request, app *cqrsflow.App) error {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}

		if !hasSignature(body, secret, r.Header.Get("X-Signature")) {
			return cqrsflow.Problem(http.StatusUnauthorized, "bad_signature", "The signature does not match the body.")
		}

		var payment cardPayment
		if err := json.Unmarshal(body, &payment); err != nil || payment.Organisation == "" {
			return cqrsflow.Problem(http.StatusBadRequest, "malformed_request", "The body is not a payment.")
		}

		client, err := cqrsflow.Client(app, Wallets)
		if err != nil {
			return err
		}

		ctx := principal.WithTenant(r.Context(), payment.Organisation)
		command := &schoolv1.TopUp{Payment: payment.ID, Amount: payment.Cents}
		if _, err := client.Do(ctx, event.StreamID(payment.Student), command); err != nil {
			return err
		}

		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	return cqrsflow.Route("POST /webhooks/cards", handle, cqrsflow.Public(), cqrsflow.AsService("cards"),
		cqrsflow.RouteSummary("Receive a card payment from the payment provider."))
}

// hasSignature reports whether signature is the body's HMAC-SHA256, in hex. Without a secret, no signature is valid,
// because anyone could compute it.
func hasSignature(body []byte, secret, signature string) bool {
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	return secret != "" && hmac.Equal([]byte(signature), []byte(hex.EncodeToString(mac.Sum(nil))))
}

// topUp ignores a payment that the wallet already has, whoever reports it again.
func topUp(c decider.CommandInfo, s *schoolv1.Wallet, cmd *schoolv1.TopUp) (decider.Events, error) {
	switch {
	case c.Version == 0:
		return nil, missing(c)
	case slices.Contains(s.CardPayments, cmd.Payment):
		return nil, nil
	case s.Balance > maxBalance-cmd.Amount:
		return nil, event.Reject("wallet_full", "wallet %s cannot take that much", c.Stream)
	}

	return decider.Events{&schoolv1.ToppedUp{Payment: cmd.Payment, Amount: cmd.Amount}}, nil
}

func toppedUp(s *schoolv1.Wallet, e *schoolv1.ToppedUp) {
	s.Balance += e.Amount
	s.CardPayments = append(s.CardPayments, e.Payment)
}
