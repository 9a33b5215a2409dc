//go:build integration || full

package pipeline

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestTheLocationOfACommandHasItsOwnOutcome(t *testing.T) {
	s := newSystem(t)
	s.Serve(t, allRoles).AwaitReady(t)
	outcomeOf := func(body string) string {
		sent := s.Do(t, http.MethodPost, "/v1/bookings/b/book", body,
			"Cqrs-Tenant: acme", "Idempotency-Key: k", "Prefer: respond-async")
		require.Equal(t, http.StatusAccepted, sent.Status, sent.String())

		var found harness.Response
		poll.Until(t, "the outcome is in the history", func() bool {
			found = s.Do(t, http.MethodGet, sent.Header.Get("Location"), "", "Cqrs-Tenant: acme")
			return found.Status == http.StatusOK
		})
		return found.String()
	}

	const ten = `{"guestId": "ada", "priceCents": 10}`
	assert.Contains(t, outcomeOf(ten), `"accepted"`)
	assert.Contains(t, outcomeOf(`{"guestId": "ada", "priceCents": 999}`), "command_id_reused")
	assert.Contains(t, outcomeOf(ten), `"replayed":true`)
}
