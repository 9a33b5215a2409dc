//go:build full

package erasure_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

const (
	// country is the value of an unmarked field, which is clear text even in the events.
	country    = "ruritania"
	priceCents = 9900
)

// guest is a data subject with a planted name.
type guest struct{ tenant, id, name string }

func (g guest) path() string { return "/v1/guests/" + g.id }

// bookingPath is the path of the guest's first booking.
func (g guest) bookingPath() string { return "/v1/bookings/of-" + g.id }

func (g guest) registration() string {
	return fmt.Sprintf(`{"name": %q, "email": "%s@example.org", "country": %q}`, g.name, g.name, country)
}

// booking has the guest's name at the top level, in a list and in a map, beside the name of the companion.
func (g guest) booking() string {
	person := func(g guest) string { return fmt.Sprintf(`{"guestId": %q, "name": %q}`, g.id, g.name) }
	return fmt.Sprintf(`{"guestId": %q, "contact": {"name": %q}, "priceCents": %d,
		"companions": [%[4]s, %[5]s], "rooms": {"101": %[4]s, "102": %[5]s}}`,
		g.id, g.name, priceCents, person(g), person(companion))
}

func (g guest) eraseCommand() []string {
	return []string{"personal-data", "erase", g.id, "--tenant", g.tenant, "--yes", "--json", "--wait", "50s"}
}

// addGuest registers a guest, adds a note with the name, and makes the first booking.
func (s *system) addGuest(t *testing.T, g guest) {
	t.Helper()
	s.register(t, g)
	s.mustSend(t, g.tenant, g.path()+"/note", fmt.Sprintf(`{"text": "call %s"}`, g.name))
	require.NoError(t, s.book(g, g.bookingPath()))
}

// register sends the guest's registration. Each call uses the same idempotency key, so later calls are repeats.
func (s *system) register(t *testing.T, g guest) harness.Response {
	t.Helper()
	// The ID of a command cannot be erased, so the key must not contain the name.
	key := fmt.Sprint(crc32.ChecksumIEEE([]byte(g.id + g.name)))
	resp, err := s.send(g.tenant, g.path()+"/register", g.registration(), key)
	require.NoError(t, err)
	return resp
}

func (s *system) book(g guest, path string) error {
	if _, err := s.send(g.tenant, path+"/book", g.booking(), rand.Text()); err != nil {
		return err
	}

	s.bookedCents.Add(priceCents)
	return nil
}

// keepBooking makes new bookings for a guest concurrently. stop returns when all of them have been accepted.
func (s *system) keepBooking(t *testing.T, g guest) (stop func()) {
	const callerCount = 16
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for range callerCount {
		callers.Go(func() {
			for ctx.Err() == nil && !t.Failed() {
				assert.NoError(t, s.book(g, fmt.Sprint("/v1/bookings/b-", s.bookings.Add(1))))
			}
		})
	}

	stop = func() {
		cancel()
		callers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// send sends a command, and repeats it until it is accepted. It requests the state, so that the outcome contains it.
func (s *system) send(tenant, path, body, idempotencyKey string) (resp harness.Response, err error) {
	headers := []string{"Cqrs-Tenant: " + tenant, "Idempotency-Key: " + idempotencyKey, "Prefer: return=representation"}
	err = poll.Try(harness.Timeout, func() error {
		resp, err = harness.Request(context.Background(), http.MethodPost, s.API+path, body, headers...)
		if err == nil && resp.Status != http.StatusOK {
			return errors.New(resp.String())
		}

		return err
	})
	return resp, err
}

func (s *system) mustSend(t *testing.T, tenant, path, body string) harness.Response {
	t.Helper()
	resp, err := s.send(tenant, path, body, rand.Text())
	require.NoError(t, err, path)
	return resp
}

// get sends a query that must succeed.
func (s *system) get(t *testing.T, tenant, path string) harness.Response {
	t.Helper()
	resp := s.Do(t, http.MethodGet, path, "", "Cqrs-Tenant: "+tenant)
	require.Equal(t, http.StatusOK, resp.Status, "%s: %s", path, resp)
	return resp
}
