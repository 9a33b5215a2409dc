//go:build full

package erasure_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// checkIntact checks the data of the guests who have not been erased, or who have returned.
func (s *scenario) checkIntact(t *testing.T) {
	for _, g := range s.intact {
		for _, path := range []string{
			g.path(), g.path() + "/state", g.path() + "/events", "/v1/guests?q=" + g.name,
			g.bookingPath(), g.bookingPath() + "/state", g.bookingPath() + "/events",
		} {
			assert.Contains(t, string(s.get(t, g.tenant, path).Body), g.name, "%s of %s", path, g.tenant)
		}
	}

	// The companion is twice in the first event of each erased guest's booking.
	for _, erased := range s.erasures {
		state := s.get(t, erased.tenant, erased.bookingPath()+"/state?version=1").Body
		assert.Equal(t, 2, bytes.Count(state, []byte(companion.name)), "%s", state)
	}
}

// checkSums adds up the prices of all bookings, most of which have been erased.
func (s *scenario) checkSums(t *testing.T) {
	conn := s.connect(t)
	for _, view := range []string{"all_bookings", "all_prices"} {
		var cents int64
		require.NoError(t, conn.QueryRow(t.Context(), `SELECT sum(price_cents)::bigint FROM `+view).Scan(&cents))
		assert.Equal(t, s.bookedCents.Load(), cents, view)
	}
}

// checkStatesInProcessor checks the states that handlers get, with commands that do not change the personal fields.
func (s *scenario) checkStatesInProcessor(t *testing.T) {
	stateOf := func(g guest) string { return string(s.mustSend(t, g.tenant, g.path()+"/note", `{}`).Body) }
	for _, g := range s.intact {
		assert.Contains(t, stateOf(g), g.name)
	}

	for _, erased := range s.erasures {
		assert.NotContains(t, stateOf(erased.guest), erased.name)
	}
}
