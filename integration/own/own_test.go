//go:build full

// Package own_test runs the program of docs/examples/ticket on real servers, with one process per role. It tests that
// aggregates, read models and reactors of other modules work across processes.
package own_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/exampletest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

func TestMain(m *testing.M) {
	containers.Main(m, containers.WithKafka(), containers.WithPostgres(), containers.WithElasticsearch())
}

func TestServers(t *testing.T) {
	containers.Require(t)
	program, err := exampletest.Build(t.TempDir(), true)
	if err != nil {
		t.Fatal(err)
	}

	t.Setenv(harness.BinaryEnv, program)
	s := harness.OnContainers(t)
	keys := filepath.Join(t.TempDir(), "keys")
	s.Must(t, "keys", keys)
	signed := []string{"--principal-keys-file", filepath.Join(keys, "principal-keys")} // so policies are enforced
	var running []*harness.Role
	for _, role := range []string{"command", "project", "react", "api"} {
		running = append(running, s.Serve(t, role, signed...))
	}

	door := harness.FreeAddr(t)
	running = append(running, s.Serve(t, "gateway", append(signed, "--http", door, "--gateway-api", s.API)...))
	for _, r := range running {
		r.AwaitReady(t)
	}

	g := s.Target
	g.API = "http://" + door

	// Two reactors run in one role: the sample shop's, which records purchases, and the example's, which closes
	// replaced tickets.
	const n = 100
	var after string
	for i := range n {
		a := g.Do(t, http.MethodPost, fmt.Sprintf("/v1/tickets/t-%d/open", i),
			fmt.Sprintf(`{"subject":"fire","customer":"c-%d","replaces":"%s"}`, i%3, replaced(i)))
		var response struct{ Position string }
		a.Decode(t, &response)
		if a.Status != http.StatusOK {
			t.Fatalf("open: %s", a)
		}

		after = response.Position
	}

	if a := g.Do(t, http.MethodPost, "/v1/orders/o-1/place",
		`{"customer":"ada","lines":[{"sku":"cd","quantity":1,"total":{"amount":"9.00","currency":"USD"}}]}`); a.Status != http.StatusOK {
		t.Fatalf("place: %s", a)
	}

	if a := g.Do(t, http.MethodPost, "/v1/orders/o-1/pay", `{}`); a.Status != http.StatusOK {
		t.Fatalf("pay: %s", a)
	}

	if a := g.Do(t, http.MethodGet, "/v1/tickets/t-99", "", "Cqrs-After: "+after); a.Status != http.StatusOK ||
		!strings.Contains(string(a.Body), `"customer":"c-0"`) {
		t.Errorf("the last ticket is %s", a)
	}

	eventually := func(path, want string) {
		t.Helper()
		poll.Eventually(t, time.Minute, path, func() error {
			return g.Get(t.Context(), path, func(b []byte) error {
				if !strings.Contains(string(b), want) {
					return fmt.Errorf("the response lacks %s: %s", want, b)
				}

				return nil
			})
		})
	}
	eventually("/v1/customers/ada", `"orders":1`)
	eventually("/v1/open-tickets",
		`{"items":[{"customer":"c-0","tickets":17,"until":null},{"customer":"c-1","tickets":17,"until":null},{"customer":"c-2","tickets":16,"until":null}]}`)
	eventually("/v1/tickets?closed=true", fmt.Sprintf(`"total":%d`, n/2))

	// Kill the projecting process during a rebuild. The request is in the store, so the next process continues.
	s.Must(t, "projection", "rebuild", "--no-wait", "tickets", "open_tickets")
	project := running[2]
	if err := project.Kill9(); err != nil {
		t.Fatal(err)
	}

	project.Start(t)
	project.AwaitReady(t)
	poll.Eventually(t, time.Minute, "the switch", func() error {
		var list []struct {
			Projection string
			Version    int
			State      string
		}
		if err := json.Unmarshal([]byte(s.Must(t, "projection", "list", "--json").Stdout), &list); err != nil {
			return err
		}

		active := 0
		for _, v := range list {
			if strings.HasSuffix(v.Projection, "tickets") && v.Version == 2 && v.State == "active" {
				active++
			}
		}

		if active != 2 {
			return fmt.Errorf("%d new versions are active", active)
		}

		return nil
	})
	s.Must(t, "verify", "tickets")
	seen := map[string]bool{}
	for cursor := ""; ; {
		var page struct {
			Items  []struct{ ID string }
			Cursor string
		}
		g.Do(t, http.MethodGet, "/v1/tickets?closed=true&sort=customer&limit=7&cursor="+cursor, "").Decode(t, &page)
		for _, i := range page.Items {
			seen[i.ID] = true
		}

		cursor = page.Cursor
		if cursor == "" {
			break
		}
	}

	if len(seen) != n/2 {
		t.Errorf("%d tickets are closed, want %d", len(seen), n/2)
	}

	for _, r := range running {
		r.Stop(t)
	}
}

// replaced returns the ticket that ticket i replaces. Every second ticket replaces its predecessor.
func replaced(i int) string {
	if i%2 == 0 {
		return ""
	}

	return fmt.Sprintf("t-%d", i-1)
}
