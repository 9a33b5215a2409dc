//go:build integration || full

package pipeline

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

var tenants = []string{"acme", "zenith"}

// sendRandom sends commands to few streams, whose IDs are the same in both tenants. Each name begins with its tenant.
func (s system) sendRandom(t *testing.T, random *rand.Rand, count int) {
	for range count {
		tenant := tenants[random.IntN(len(tenants))]
		guest := fmt.Sprint("g", random.IntN(15))
		booking := fmt.Sprint("bookings/b", random.IntN(40))
		var path, body string
		switch n := random.IntN(100); {
		case n < 2:
			path = "guests/" + guest + "/note"
		case n < 5:
			path = booking + "/anonymize"
		case n < 15:
			path = "profiles/" + guest + "/link"
			body = fmt.Sprintf(`"guestId": "p%d"`, random.Int())
		case n < 50:
			path = "guests/" + guest + "/register"
			body = fmt.Sprintf(`"name": "%s%d", "country": "c%d"`, tenant, random.Int(), n)
		default:
			path = booking + "/book"
			body = fmt.Sprintf(`"guestId": %q, "priceCents": %d, "contact": {"name": "%s%d"}`,
				guest, random.IntN(8), tenant, n)
		}

		response := s.Do(t, http.MethodPost, "/v1/"+path, "{"+body+"}", "Cqrs-Tenant: "+tenant)
		if response.Status >= http.StatusMultipleChoices {
			require.Equal(t, "stream_deleted", response.Code(), response.String())
		}
	}
}

// CQRSFLOW_SEED selects other commands.
func TestDocumentsEqualTheirRowsAfterFaults(t *testing.T) {
	s := newSystem(t)
	seed, _ := strconv.ParseUint(os.Getenv("CQRSFLOW_SEED"), 10, 64)
	random := rand.New(rand.NewPCG(seed, 0))
	s.Serve(t, "command,react,api").AwaitReady(t)
	first := s.Serve(t, "project")
	second := s.Serve(t, "project")
	first.AwaitReady(t)
	second.AwaitReady(t)
	erase := func() {
		var guest string
		poll.Eventually(t, harness.Timeout, "a guest with a booking has a name", func() error {
			return s.scan(t, `SELECT min(g.id) FROM all_guests g JOIN all_bookings b ON (b.tenant, b.guest_id) = (g.tenant, g.id)
				WHERE g.tenant = 'acme' AND g.state->>'name' <> ''`, &guest)
		})
		s.Must(t, "personal-data", "erase", guest, "--tenant", "acme", "--yes", "--wait", "50s")
	}
	faults := func() {
		s.sendRandom(t, random, 50)
		require.NoError(t, first.Kill9())
		s.sendRandom(t, random, 30)
		first.Start(t)
		first.AwaitReady(t)

		// The frozen process continues its batch after the other process has taken its partitions.
		s.sendRandom(t, random, 30)
		require.NoError(t, second.Freeze())
		s.sendRandom(t, random, 50)
		erase()
		require.NoError(t, second.Thaw())
		erase()
	}

	faults()
	s.awaitAgreement(t)
	before := s.activeIndex(t, "stays")
	formerLedger := s.activeIndex(t, "ledger")

	rebuilding := harness.Start(t, "rebuild", s.Settings, "projection", "rebuild", "guests")
	rebuildingLedger := harness.Start(t, "rebuild of events", s.Settings, "projection", "rebuild", "ledger")
	faults()
	require.Zero(t, rebuilding.Exit(t))
	require.Zero(t, rebuildingLedger.Exit(t))
	documents := s.awaitAgreement(t)
	assert.Greater(t, len(documents), 20)
	assert.NotEqual(t, before, s.activeIndex(t, "stays"), "the rebuild of a joined list rebuilds the index")

	assert.NotEqual(t, formerLedger, s.activeIndex(t, "ledger"))

	t.Run("a search for events shows no other tenant and no personal value", func(t *testing.T) {
		const everything = `{"size": 1000, "aggs": {"owners": {"terms": {"field": "owner"}}},
			"query": {"bool": {"should": [{"match_all": {}}, {"term": {"owner": "zenith"}}]}}}`
		found := s.get(t, harness.Query("/v1/ledger", "body", everything)).String()
		assert.Greater(t, strings.Count(found, "acme/booking/"), 20)
		assert.Contains(t, found, "acme/guest/")
		assert.NotContains(t, found, "zenith")
		assert.NotRegexp(t, `acme\d`, found)
	})

	t.Run("a search shows only its tenant", func(t *testing.T) {
		const everything = `{"size": 1000, "aggs": {"names": {"terms": {"field": "guest", "size": 1000}}},
			"query": {"bool": {"should": [{"match_all": {}}, {"term": {"cqrsflow.tenant": "zenith"}}]}}}`
		found := s.get(t, harness.Query("/v1/stays", "body", everything))
		assert.Regexp(t, `acme\d`, found.String())
		assert.NotContains(t, found.String(), "zenith")

		const unfiltered = `{"aggs": {"names": {"terms": {"field": "guest", "min_doc_count": 0}}}}`
		assert.Equal(t, http.StatusInternalServerError, s.get(t, harness.Query("/v1/stays", "body", unfiltered)).Status)
		assert.Equal(t, http.StatusForbidden, s.Do(t, http.MethodGet, "/v1/stays", "").Status)
	})
}
