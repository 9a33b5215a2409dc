//go:build integration || full

package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/testkit/exampletest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The parts of another module work like the built-in ones: an aggregate with its list, a read model with a query, and a
// reactor.
func TestOwnAggregate(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)

	shop, err := exampletest.Build(t.TempDir(), false)
	if err != nil {
		t.Fatal(err)
	}

	d := spawn(t, shop, filepath.Join(t.TempDir(), "data"))
	d.await("Ctrl-C stops")
	send := func(method, path, body string, headers ...string) (response map[string]any, text string) {
		t.Helper()
		resp := d.send(method, path, body, d.file().Token, headers...)
		b, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err == nil {
			err = json.Unmarshal(b, &response)
		}
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s, %v\n%s", method, path, resp.Status, err, b)
		}

		return response, string(b)
	}
	for path, want := range map[string]string{
		"/v1/tickets":      `{"items":[],"total":0}`,
		"/v1/open-tickets": `{"items":[]}`,
	} {
		if _, text := send(http.MethodGet, path, ""); text != want+"\n" {
			t.Errorf("before anything happens, %s is %s", path, text)
		}
	}

	// The console needs these facts to put the deadline beside the tickets, and the tickets before the users.
	_, pipeline := send(http.MethodGet, "/v1/pipeline", "")
	require.Regexp(t, `"name":"ticket.until"[^{]*"reads":\[\{"aggregate":"ticket"`, pipeline)
	require.Contains(t, pipeline, `"aggregate":"user","builtIn":true`)
	require.NotContains(t, pipeline, `"aggregate":"ticket","builtIn"`)

	if _, text := send(http.MethodPost, "/v1/tickets/t-1/open",
		`{"subject":"fire","customer":"ada"}`); !strings.Contains(text,
		`"state":{"id":"t-1","version":1,"subject":"fire","customer":"ada"}`) {
		t.Errorf("open: %s", text)
	}

	second, _ := send(http.MethodPost, "/v1/tickets/t-2/open",
		`{"subject":"still on fire","customer":"ada","replaces":"t-1"}`)
	after := []string{"Cqrs-After", second["position"].(string)}
	for path, want := range map[string]string{
		"/v1/tickets?customer=ada&sort=-createdAt&limit=1": `"subject":"still on fire"`,
		"/v1/tickets?customer=bea":                         `{"items":[],"total":0}`,
		"/v1/tickets?q=stil&facets=customer":               `"total":1,"facets":{"customer":[{"value":"ada","count":1}]},"highlights":{"t-2":{"subject":["<em>still</em> on fire"]}}`,
		"/v1/tickets/t-2":                                  `"id":"t-2","version":1,"createdAt":"`,
		"/v1/open-tickets":                                 `{"items":[{"customer":"ada","tickets":`,
	} {
		if _, text := send(http.MethodGet, path, "", after...); !strings.Contains(text, want) {
			t.Errorf("%s lacks %s: %s", path, want, text)
		}
	}

	eventually := func(path, want string) {
		t.Helper()
		poll.Within(t, time.Minute, path+" has "+want, func() bool {
			_, text := send(http.MethodGet, path, "")
			return strings.Contains(text, want)
		})
	}
	// Reactors work asynchronously. The second ticket causes a command that closes t-1.
	eventually("/v1/tickets?closed=true", `"id":"t-1","version":2`)
	for path, wants := range map[string][]string{
		"/openapi.json": {
			"/v1/tickets/{id}/close",
			`"/v1/tickets"`,
			`"/v1/open-tickets"`,
			"The ID of a ticket that this one replaces",
		},
		"/asyncapi.json": {"cqrsflow.ticket.events"},
	} {
		_, text := send(http.MethodGet, path, "")
		for _, want := range wants {
			if !strings.Contains(text, want) {
				t.Errorf("%s lacks %s", path, want)
			}
		}
	}

	for _, tc := range []struct{ args, want string }{
		{"smoke", "decide a command of tickets"},
		{`publish ticket/t-4 open {"subject":"Still","replaces":"t-2"} --await ticket.v1.Closed`, "ticket/t-2"},
		{"publish ticket/t-4 close", "ticket.v1.Closed"},
		{"stream show ticket/t-1", "ticket.v1.Opened"},
		{"policy explain --principal user:bob --roles clerk close ticket/t-2", "by clerk-tickets"},
		{"policy explain --principal service:react close ticket/t-2", "allow"},
		{"projection rebuild tickets open_tickets", "open_tickets: readers now see version 2"},
		{"verify tickets", "tickets"},
		{"verify", "open_tickets"},
		{"projection list", "cqrsflow.open_tickets.v2"},
	} {
		args := strings.Fields(tc.args)
		if args[0] != "policy" { // which needs no server
			args = append(args, "--data", d.dir)
		}

		out, err := exec.Command(shop, args...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), tc.want) {
			t.Errorf("%s: %v\n%s", tc.args, err, out)
		}
	}

	eventually("/v1/open-tickets", `{"items":[]}`) // all are closed
	pool, err := pgxpool.New(t.Context(), d.file().Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Close()
	var subject string
	if err := pool.QueryRow(t.Context(),
		`SELECT state->>'subject' FROM cqrsflow_views.tickets WHERE id = 't-1' AND customer = 'ada' AND closed`).
		Scan(&subject); err != nil || subject != "fire" {
		t.Errorf("in SQL the subject is %q, %v", subject, err)
	}

	d.stop()
	if code := d.wait(); code != 0 {
		t.Errorf("dev ended with %d\n%s", code, d.stderr)
	}
}
