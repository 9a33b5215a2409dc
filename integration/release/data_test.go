//go:build integration || full

package release_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// data is what the test has done to a system. It knows the effects that each input must have exactly once.
type data struct {
	*system
	// isFirstRelease is true if the data has only the kinds that version 0.1.0 stores.
	isFirstRelease bool
	// ada has a second factor. bea has been erased.
	ada, bea      *harness.User
	recoveryCodes []string

	// names contains the name of each booking's guest, which is empty after an erasure.
	names map[string]string
	// scans contains the distinct keys in the inbound topic.
	scans []string
	// orders contains the paid orders, all of the customer "ada".
	orders []string
	// unfinished contains the effects that must not have happened, in the form CONSUMER/INPUT.
	unfinished      []string
	isLettersPaused bool
}

const placeOrder = `{"customer": "ada", "lines": [{"sku": "cd-1", "quantity": 1,
	"total": {"amount": "9.00", "currency": "USD"}}]}`

// writeData gives a new system every kind of stored data.
func writeData(t *testing.T, s *system, isFirstRelease bool) *data {
	d := &data{system: s, isFirstRelease: isFirstRelease, names: map[string]string{}}
	d.writeAccounts(t)

	s.must(t, "experiment", "define", "shipping", releaseSource(t).path("docs/tutorial/free-shipping.json"))
	s.must(t, "experiment", "start", "shipping")
	d.order(t, "o-1")
	s.send(t, http.StatusConflict, "orders/o-1/place", "refused", placeOrder)
	s.send(t, http.StatusOK, "guests/cleo/register", "register", `{"name": "Cleo", "email": "cleo@example.org"}`)

	d.unfinished = []string{"visits/dead", "welcome/dead", "scans/dead", "mails/dead", "mails/dropped", "mails/waiting"}
	for _, booking := range []string{"plain", "erased", "dead", "dropped", "waiting"} {
		d.book(t, booking)
	}

	d.scan(t, "first", "dead")
	d.awaitEffects(t)
	s.jobs().Await(t, 5, "--state", "dead")
	s.jobs().Await(t, 1, "--state", "waiting")
	s.jobs().Apply(t, "drop", "--consumer", "mails", "--stream", "booking/dropped")
	d.erase(t, "erased")
	if !isFirstRelease {
		d.importNotes(t, "first")
		d.book(t, "rejected")
		d.jobs().Await(t, 1, "--consumer", "shipping", "--state", "dead")
	}

	s.must(t, "consumer", "pause", "letters", "--reason", "no stamps")
	d.isLettersPaused = true
	d.book(t, "unread")
	d.awaitEffects(t)
	return d
}

func (d *data) writeAccounts(t *testing.T) {
	d.ada = d.newUser(t, "ada")
	d.recoveryCodes = d.ada.Enrol(t)
	d.bea = d.newUser(t, "bea")
	if !d.isFirstRelease {
		d.importBea(t)
	}

	d.must(t, "user", "forget", d.bea.Email, "--yes")
}

// importBea imports a line with Bea's address and another ID. It is skipped, even after her erasure.
func (d *data) importBea(t *testing.T) {
	const line = `{"id": "0198c1de-7b2a-7c3e-9f10-5a6b7c8d9e0f", "email": "bea@example.org", "name": "Bea", ` +
		`"passwordHash": "$2y$04$V8IKXQj9/LC2URugz1q3vOvHJgO.l6g2WaidIBUZZDaRXiCDL6cZ2"}`
	d.must(t, "user", "import", harness.File(t, line))
}

// importNotes imports a file with notes, and expects each note once, even if an earlier file has had it, too.
func (d *data) importNotes(t *testing.T, notes ...string) {
	rows := "row,guest,text\n"
	for _, note := range notes {
		rows += note + ",imported," + note + "\n"
	}

	file := filepath.Join(d.dir, "notes.csv")
	require.NoError(t, os.WriteFile(file, []byte(rows), 0o600))
	d.must(t, "import", "guest/note", file, "--stream", "guest", "--key", "row", "--no-wait")
	awaitExactly(t, "the imported notes", notes, func() ([]string, error) { return d.notes(t, "imported") })
}

func (d *data) order(t *testing.T, id string) {
	d.send(t, http.StatusOK, "orders/"+id+"/place", "place", placeOrder)
	d.send(t, http.StatusOK, "orders/"+id+"/pay", "pay", "{}")
	d.orders = append(d.orders, id)
}

func (d *data) book(t *testing.T, id string) {
	d.names[id] = "Name of " + id
	body := fmt.Sprintf(`{"guestId": "guest-%s", "contact": {"name": %q}}`, id, d.names[id])
	d.send(t, http.StatusOK, "bookings/"+id+"/book", "book", body)
	if d.isLettersPaused {
		d.unfinished = append(d.unfinished, "letters/"+id)
	}
}

func (d *data) scan(t *testing.T, keys ...string) {
	d.system.scan(t, keys...)
	d.scans = slices.Compact(slices.Sorted(slices.Values(append(d.scans, keys...))))
}

// erase erases the guest of a booking.
func (d *data) erase(t *testing.T, booking string) {
	d.must(t, "personal-data", "erase", "guest-"+booking, "--yes", "--wait", "50s")
	d.names[booking] = ""
}

// awaitEffects waits until each input has had each of its effects exactly once, except for the unfinished ones.
func (d *data) awaitEffects(t *testing.T) {
	t.Helper()
	isDone := func(consumer, input string) bool { return !slices.Contains(d.unfinished, consumer+"/"+input) }

	var calls, visits, welcomed, bookings []string
	for booking, name := range d.names {
		bookings = append(bookings, booking+": "+name)
		for _, subscriber := range []string{"mails", "letters"} {
			if isDone(subscriber, booking) {
				calls = append(calls, subscriber+"/"+booking)
			}
		}

		if isDone("visits", booking) {
			visits = append(visits, booking+": "+name)
		}
		if isDone("welcome", booking) {
			welcomed = append(welcomed, booking)
		}
	}

	scanned := slices.DeleteFunc(slices.Clone(d.scans), func(key string) bool { return !isDone("scans", key) })
	notes := func(guest string) func() ([]string, error) {
		return func() ([]string, error) { return d.notes(t, guest) }
	}
	rows := func(sql string) func() ([]string, error) {
		return func() ([]string, error) { return d.query(t, sql) }
	}

	awaitExactly(t, "the subscribers' calls", calls, d.calls)
	awaitExactly(t, "the reactor's commands", welcomed, notes("welcome"))
	awaitExactly(t, "the inbound topic's commands", scanned, notes("scans"))
	awaitExactly(t, "the projection's rows", visits, rows(`SELECT booking || ': ' || name FROM visits`))
	awaitExactly(t, "the list of bookings", bookings,
		rows(`SELECT id || ': ' || coalesce(state->'contact'->>'name', '') FROM bookings`))
	awaitExactly(t, "the customer's purchases", []string{fmt.Sprint(len(d.orders))},
		rows(`SELECT state->>'orders' FROM customers`))
}

// continueWork uses each kind of stored data, and finishes the unfinished work.
func (d *data) continueWork(t *testing.T) {
	d.logIn(t, d.ada.NextCode())
	d.logIn(t, d.recoveryCodes[0])
	d.bea.API = d.API
	d.bea.Must(t, http.StatusUnauthorized, http.MethodPost, "/v1/auth/login", d.bea.Credentials(), nil)

	var retry struct{ Replayed bool }
	d.send(t, http.StatusOK, "orders/o-1/pay", "pay", "{}").Decode(t, &retry)
	assert.True(t, retry.Replayed, "the idempotency key was forgotten")
	d.send(t, http.StatusOK, "orders/o-1/ship", "ship", "{}")
	taken := d.send(t, http.StatusConflict, "guests/other/register", "register", `{"email": "cleo@example.org"}`)
	assert.Equal(t, "not_unique", taken.Code())

	if !d.isFirstRelease {
		d.importBea(t)
		assert.NotContains(t, d.must(t, "user", "list"), d.bea.Email, "an import has undone an erasure")
		d.importNotes(t, "first", "second")
		d.shipRejected(t)
	}

	d.repair(t)
	for _, job := range d.jobs().List(t, "--state", "dead,waiting") {
		result := d.cli(t, "jobs", "retry", string(job.ID))
		require.True(t, result.Code == 0 || job.State == "waiting", "%s", result) // a waiting job may be done by now
	}

	d.must(t, "consumer", "resume", "letters", "--yes")
	d.isLettersPaused = false
	d.unfinished = []string{"mails/dropped"}
	d.addWork(t, "next")
	d.jobs().Await(t, 0, "--state", "dead,waiting,blocked")

	d.erase(t, "plain")
	d.awaitEffects(t)
	assert.Contains(t, d.must(t, "personal-data", "export", "guest-unread"), d.names["unread"])
	d.must(t, "experiment", "stop", "shipping")
	d.must(t, "verify")
}

// shipRejected retries the reactor's rejected command, after it has removed the cause.
func (d *data) shipRejected(t *testing.T) {
	d.jobs().Await(t, 1, "--consumer", "shipping", "--state", "dead")
	d.order(t, "rejected")
	d.jobs().Apply(t, "retry", "--consumer", "shipping")
	awaitExactly(t, "the shipped orders", []string{"o-1", "rejected"}, func() ([]string, error) {
		return d.query(t, `SELECT id FROM orders WHERE state->>'status' = 'shipped'`)
	})
	d.jobs().Await(t, 0, "--consumer", "shipping", "--state", "dead")
}

// addWork gives each consumer a new input, and waits for the effects.
func (d *data) addWork(t *testing.T, id string) {
	d.order(t, id)
	d.book(t, id)
	d.scan(t, id)
	d.awaitEffects(t)
}

// logIn logs Ada in, with a code of her second factor.
func (d *data) logIn(t *testing.T, code string) {
	d.ada.API = d.API
	challenge := d.ada.Login(t).Challenge
	require.NotEmpty(t, challenge, "the password was enough to log in")

	var tokens harness.Tokens
	body := harness.Object{"challenge": challenge, "code": code}
	d.ada.Must(t, http.StatusOK, http.MethodPost, "/v1/auth/mfa", body, &tokens)
	d.ada.StoreTokens(tokens)
	me := d.ada.Must(t, http.StatusOK, http.MethodGet, "/v1/me", nil, nil)
	assert.Contains(t, string(me.Body), d.ada.Email)
}

// refresh continues Ada's session.
func (d *data) refresh(t *testing.T, status int) {
	d.ada.API = d.API
	var tokens harness.Tokens
	body := harness.Object{"refreshToken": d.ada.Refresh}
	d.ada.Must(t, status, http.MethodPost, "/v1/auth/refresh", body, &tokens)
	d.ada.StoreTokens(tokens)
}
