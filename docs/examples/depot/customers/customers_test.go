//go:build integration || full

package customers_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/docs/examples/depot/customers"
	depotv1 "github.com/cqrsflow/cqrsflow/docs/examples/depot/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
	"github.com/cqrsflow/cqrsflow/query"
)

const (
	timeout = time.Minute
	poll    = 20 * time.Millisecond
)

// policies let users send commands to their own customer, and read it.
const policies = `
@id("own-customer")
permit (principal is User, action in Action::"customer.commands", resource) when { resource.owner == principal };
@id("read-own-customer")
permit (principal is User, action == Action::"customers.read", resource) when { resource.owner == principal };
@id("own-note")
permit (principal is User, action in Action::"note.commands", resource)
when { !resource.exists || resource.owner == principal };
@id("read-own-note")
permit (principal is User, action == Action::"notes.read", resource) when { resource.owner == principal };`

// longStreams get more events with one command than the history needs to cache a state.
var longStreams = decider.New[*depotv1.Ledger]("ledger", decider.Deletable(), decider.Ignore[*depotv1.Charged](),
	decider.Handle(func(decider.CommandInfo, *depotv1.Ledger, *depotv1.Charge) (decider.Events, error) {
		return slices.Repeat(decider.Events{&depotv1.Charged{}}, 1001), nil
	}),
	decider.Handle(func(decider.CommandInfo, *depotv1.Ledger, *depotv1.Close) (decider.Events, error) {
		return decider.Events{decider.Delete()}, nil
	}))

// notes reuse the messages of parcels: Pay sets the owner, Dispatch deletes, and a Scan in the depot "broken"
// dead-letters the row.
var notes = decider.New[*depotv1.Parcel]("note", decider.Deletable(), decider.Boundary("desk"),
	decider.Relation("owner", func(s *depotv1.Parcel) string { return s.Payment }),
	decider.View(func(s *depotv1.Parcel) *depotv1.Parcel {
		if s.Depot == "broken" {
			panic("this state has no view")
		}

		return s
	}),
	decider.Handle(func(_ decider.CommandInfo, _ *depotv1.Parcel, cmd *depotv1.Pay) (decider.Events, error) {
		return decider.Events{&depotv1.Paid{Payment: cmd.Payment}}, nil
	}),
	decider.Handle(func(_ decider.CommandInfo, _ *depotv1.Parcel, cmd *depotv1.Scan) (decider.Events, error) {
		return decider.Events{&depotv1.Scanned{Depot: cmd.Depot}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *depotv1.Parcel, *depotv1.Dispatch) (decider.Events, error) {
		return decider.Events{&depotv1.Dispatched{}, decider.Delete()}, nil
	}),
	decider.Apply(func(s *depotv1.Parcel, e *depotv1.Paid) { s.Payment = e.Payment }),
	decider.Apply(func(s *depotv1.Parcel, e *depotv1.Scanned) { s.Depot = e.Depot }),
	decider.Ignore[*depotv1.Dispatched]())

// linkedNotes add a transaction to the notes: Reverse scans the note that it names.
var linkedNotes = notes.With(decider.Transaction(func(tx *decider.Tx, cmd *depotv1.Reverse) error {
	_, err := notes.Do(tx, event.StreamID(cmd.Charge), &depotv1.Scan{Depot: "linked"})
	return err
}))

// plansOfLeavers receives the plan that each customer had on leaving.
var plansOfLeavers = make(chan string, 10)

func TestMain(m *testing.M) {
	billing := reactor.Handle(func(_ *event.Recorded, e *depotv1.Issued) (event.StreamID, *depotv1.Bill) {
		return event.StreamID(e.Customer), &depotv1.Bill{Cents: e.Cents}
	})
	cqrsflowtest.Main(m, cqrsflow.Config{Authenticate: authenticate},
		personaldata.Part(),
		cqrsflow.Policies(policies),
		cqrsflow.Aggregate(customers.Customers, cqrsflow.List(), cqrsflow.Search("plan")),
		customers.InvoicesPart,
		cqrsflow.Aggregate(longStreams),
		cqrsflow.Aggregate(linkedNotes, cqrsflow.List()),
		reactor.Part(reactor.Spec{Name: "billing", BeginAt: consumers.Start, On: []reactor.Handler{billing}}),
		subscriber.Part(subscriber.Spec{
			Name: "farewells", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(readPlan)},
		}))
}

// readPlan reads a past state of a stream whose deletion is already in the history.
func readPlan(ctx context.Context, e *event.Recorded, _ *depotv1.Left) error {
	reader := cqrsflow.Read(cqrsflow.FromContext(ctx), customers.Customers)
	row, err := reader.State(ctx, e.Stream, query.After(e.Position()), query.AtVersion(e.Version))
	if err == nil {
		plansOfLeavers <- row.State.Plan
	}

	return err
}

// authenticate takes the header Authorization as the name of a user. The user "admin" has the role with that name.
func authenticate(r *http.Request) (principal.Principal, error) {
	name := r.Header.Get("Authorization")
	if name == "admin" {
		return principal.Principal{Kind: principal.User, ID: name, Roles: []string{"admin"}}, nil
	}

	return principal.Principal{Kind: principal.User, ID: name}, nil
}

type response struct {
	status         int
	body, position string
}

// call sends a request as a user. Headers are "Name: value".
func call(t *testing.T, user, method, path, body string, headers ...string) response {
	t.Helper()
	url := cqrsflowtest.Start(t).URL + path
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)

	request.Header.Set("Authorization", user)
	request.Header.Set("Content-Type", "application/json")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Set(name, value)
	}

	resp, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return response{resp.StatusCode, string(text), resp.Header.Get("Cqrs-Position")}
}

// send sends a command that must be accepted. It returns the header with which a query waits for the command.
func send(t *testing.T, user, path, body string, headers ...string) (after string) {
	t.Helper()
	resp := call(t, user, http.MethodPost, path, body, headers...)
	require.Equal(t, http.StatusOK, resp.status, resp.body)
	return "Cqrs-After: " + resp.position
}

func TestLeaving(t *testing.T) {
	signedUp := &depotv1.SignedUp{Email: "ada@example.org"}
	decidertest.Given(t, customers.Customers, signedUp).
		When(&depotv1.Leave{}).Then(&depotv1.Left{}, decider.Delete()).
		When(&depotv1.SignUp{}).ThenRejected("stream_deleted")

	decidertest.Given(t, customers.Customers, signedUp, &depotv1.Billed{Cents: 5}).
		When(&depotv1.Leave{}).ThenRejected("bills_open")
}

func TestACustomerLeaves(t *testing.T) {
	testmode.RequireServers(t)
	const signUp = `{"email":"ada@example.org","plan":"platinum"}`
	after := send(t, "ada", "/v1/customers/ada/sign-up", signUp, "Idempotency-Key: first")
	servesPlan := []string{
		"/v1/customers", "/v1/customers?q=platinum", "/v1/customers/ada", "/v1/customers/ada/state?version=1",
		"/v1/customers/ada/events", "/v1/customers/ada/commands/first", "/v1/events?correlation=first",
	}
	for _, path := range servesPlan {
		require.Contains(t, call(t, "admin", http.MethodGet, path, "", after).body, "platinum", path)
	}

	after = send(t, "ada", "/v1/customers/ada/leave", "{}", "Idempotency-Key: last")

	t.Run("nothing is served", func(t *testing.T) {
		for _, path := range servesPlan {
			resp := call(t, "admin", http.MethodGet, path, "", after)
			assert.NotContains(t, resp.body, "platinum", path)
			if strings.HasPrefix(path, "/v1/customers/ada") {
				assert.Equal(t, http.StatusNotFound, resp.status, path)
			}
		}

		assert.NotContains(t, call(t, "admin", http.MethodGet, "/v1/customers/ada/commands", "", after).body, "first")
	})

	t.Run("the views in SQL leave the stream out", func(t *testing.T) {
		conn, err := pgx.Connect(t.Context(), cqrsflowtest.Start(t).PostgresURL)
		require.NoError(t, err)
		defer conn.Close(t.Context())

		for _, view := range []string{"history_events", "history_outcomes", "all_history_events"} {
			var count int
			sql := "SELECT count(*) FROM cqrsflow_views." + view + " WHERE stream = 'ada'"
			require.NoError(t, conn.QueryRow(t.Context(), sql).Scan(&count))
			assert.Zero(t, count, view)
		}
	})

	t.Run("the sender learns the outcome, and can repeat the command", func(t *testing.T) {
		outcome := call(t, "ada", http.MethodGet, "/v1/customers/ada/commands/last", "", after)
		assert.Equal(t, http.StatusOK, outcome.status, outcome.body)
		send(t, "ada", "/v1/customers/ada/leave", "{}", "Idempotency-Key: last")
	})

	t.Run("the ID stays taken, but the unique value is free", func(t *testing.T) {
		assert.Contains(t, call(t, "ada", http.MethodPost, "/v1/customers/ada/sign-up", signUp).body, "stream_deleted")
		assert.Equal(t, http.StatusForbidden, call(t, "bob", http.MethodPost, "/v1/customers/ada/leave", "{}").status)
		send(t, "ada2", "/v1/customers/ada2/sign-up", `{"email":"ada@example.org"}`)
	})

	t.Run("a subscriber still reads the past", func(t *testing.T) {
		select {
		case plan := <-plansOfLeavers:
			assert.Equal(t, "platinum", plan)
		case <-time.After(timeout):
			t.Fatal("the subscriber has not read the state")
		}
	})

	t.Run("an erasure still succeeds", func(t *testing.T) {
		resp := call(t, "admin", http.MethodPost, "/v1/personal-data/erase?wait=30s&stream=customer/ada", "")
		assert.Contains(t, resp.body, `"status":"complete"`)
	})

	t.Run("a reactor's command becomes a dead letter", func(t *testing.T) {
		send(t, "admin", "/v1/invoices/late/issue", `{"customer":"ada","cents":5}`)
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			letters := call(t, "admin", http.MethodGet, "/v1/pipeline/jobs?state=dead", "")
			assert.Contains(c, letters.body, "stream_deleted")
		}, timeout, poll)
	})
}

func TestACachedStateIsNotServedAfterTheDeletion(t *testing.T) {
	testmode.RequireServers(t)
	const path = "/v1/ledgers/l-1/state?version=1000"
	after := send(t, "admin", "/v1/ledgers/l-1/charge", `{"id":"c-1","cents":1}`)
	require.Equal(t, http.StatusOK, call(t, "admin", http.MethodGet, path, "", after).status)

	after = send(t, "admin", "/v1/ledgers/l-1/close", `{"next":"l-2"}`)
	require.Equal(t, http.StatusNotFound, call(t, "admin", http.MethodGet, path, "", after).status)
}

// The tombstone has no owner, so the former owner has neither the permission to send nor to read.
func TestTheFormerOwnerCanAwaitAndRepeatTheDeletion(t *testing.T) {
	testmode.RequireServers(t)
	send(t, "ada", "/v1/notes/n-1/pay", `{"payment":"ada"}`)
	for range 2 {
		send(t, "ada", "/v1/notes/n-1/dispatch", "{}", "Idempotency-Key: last", "Cqrs-Await: depot.v1.Dispatched")
	}

	require.Equal(t, http.StatusForbidden, call(t, "ada", http.MethodPost, "/v1/notes/n-1/dispatch", "{}").status)
}

// Without a state, no permission can be checked, so the sender learns nothing about the other stream of a transaction.
func TestADeletionRevealsNoOtherStreamOfATransaction(t *testing.T) {
	testmode.RequireServers(t)
	const key = "Idempotency-Key: link"
	link := func() response {
		return call(t, "ada", http.MethodPost, "/v1/notes/subject/reverse", `{"charge":"step","reason":"x"}`,
			key, "Prefer: return=all-states")
	}
	send(t, "ada", "/v1/notes/subject/pay", `{"payment":"ada"}`)
	send(t, "ada", "/v1/notes/step/pay", `{"payment":"ada"}`)
	require.Contains(t, link().body, "linked")

	send(t, "ada", "/v1/notes/subject/dispatch", "{}")
	repeated := link()
	require.Equal(t, http.StatusOK, repeated.status, repeated.body)
	require.NotContains(t, repeated.body, "linked")

	const outcomeOfStep = "/v1/notes/step/commands/link"
	after := "Cqrs-After: " + repeated.position
	require.Equal(t, http.StatusOK, call(t, "ada", http.MethodGet, outcomeOfStep, "", after).status)

	after = send(t, "ada", "/v1/notes/step/dispatch", "{}")
	require.Equal(t, http.StatusNotFound, call(t, "ada", http.MethodGet, outcomeOfStep, "", after).status)
}

func TestADeadLetteredRowIsNotServedAfterTheDeletion(t *testing.T) {
	testmode.RequireServers(t)
	const path = "/v1/notes/n-2"
	after := send(t, "admin", path+"/pay", `{"payment":"ada"}`)
	require.Equal(t, http.StatusOK, call(t, "admin", http.MethodGet, path, "", after).status)

	after = send(t, "admin", path+"/scan", `{"depot":"broken"}`, "Prefer: return=minimal")
	require.Equal(t, http.StatusServiceUnavailable, call(t, "admin", http.MethodGet, path, "", after).status)
	require.Equal(t, http.StatusOK, call(t, "admin", http.MethodGet, path, "").status, "the stale row")

	after = send(t, "admin", path+"/dispatch", "{}")
	require.Equal(t, http.StatusNotFound, call(t, "admin", http.MethodGet, path+"/events", "", after).status)
	require.Equal(t, http.StatusServiceUnavailable, call(t, "admin", http.MethodGet, path, "", after).status)
	require.Equal(t, http.StatusNotFound, call(t, "admin", http.MethodGet, path, "").status)
	list := call(t, "admin", http.MethodGet, "/v1/notes", "")
	require.Equal(t, http.StatusOK, list.status)
	require.NotContains(t, list.body, "n-2")
}

func TestAProjectionMustHandleDeletions(t *testing.T) {
	spec := projection.Spec{
		Name: "revenue", SchemaVersion: 1, Migrations: fstest.MapFS{"00001_a.sql": {Data: []byte("-- +goose Up")}},
		On: []projection.Handler{projection.On(func(*pgx.Batch, *event.Recorded, *depotv1.Issued) {})},
	}
	_, err := cqrsflow.New(cqrsflow.Config{}, customers.InvoicesPart, projection.Part(spec))
	require.ErrorContains(t, err, "would not notice that a stream of invoice is deleted")
}

func TestAnInvoiceIsDeletedAfterItsRetentionPeriod(t *testing.T) {
	testmode.RequireServers(t)
	after := send(t, "admin", "/v1/invoices/i-1/issue", `{"customer":"cleo","cents":5}`)
	require.Equal(t, http.StatusOK, call(t, "admin", http.MethodGet, "/v1/invoices/i-1", "", after).status)

	cqrsflowtest.Advance(t, 11*365*24*time.Hour)
	invoices := cqrsflowtest.Read(t, customers.Invoices)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		_, err := invoices.State(t.Context(), "i-1", query.AtVersion(1))
		assert.ErrorIs(c, err, event.ErrNotFound)
	}, timeout, poll)
}
