//go:build integration || full

package integration_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/livetest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// A thousand live queries are open through a separate gateway, while each of a hundred orders changes once a second.
// The test takes two minutes, so without -tags full it runs only 200 queries for five seconds. Each command adds or
// removes a line, so that the results do not grow.
func TestAThousandLiveQueries(t *testing.T) {
	const orders = 100
	queries := 200
	seconds := 2
	full := testmode.Full // seconds of each half
	if full {
		queries, seconds = 1000, 60
	}

	s := harness.OnContainers(t, "CQRSFLOW_HTTP_LIVE_QUERIES_PER_CALLER="+strconv.Itoa(queries))
	s.Serve(t, "command,project").AwaitReady(t)
	api := s.Serve(t, "api")
	door := harness.FreeAddr(t)
	gateway := s.Serve(t, "gateway", "--http", door, "--gateway-api", s.API)
	api.AwaitReady(t)
	gateway.AwaitReady(t)

	// load sends the commands to each order, one a second, and reads the order after each. # in a body is the order's
	// number.
	load := func(what string, commands ...string) {
		var all errgroup.Group
		began := time.Now()
		took := make([]time.Duration, orders*len(commands))
		for n := range orders {
			all.Go(func() error {
				for i, command := range commands {
					due := began.Add(time.Duration(i*orders+n) * time.Second / orders)
					<-time.After(time.Until(due))
					name, body, _ := strings.Cut(strings.ReplaceAll(command, "#", strconv.Itoa(n)), " ")
					order := fmt.Sprintf("%s/v1/orders/o-%d", s.API, n)
					a, err := harness.Request(t.Context(), http.MethodPost, order+"/"+name, body, "Prefer: wait=60")
					if err == nil && a.Status == http.StatusOK {
						a, err = harness.Request(t.Context(), http.MethodGet, order, "",
							"Cqrs-After: "+a.Header.Get("Cqrs-Position"), "Prefer: wait=60")
					}

					took[i*orders+n] = time.Since(due)
					if err != nil || a.Status != http.StatusOK {
						return fmt.Errorf("%s of order %d: %s %w", name, n, a, err)
					}
				}

				return nil
			})
		}

		if err := all.Wait(); err != nil {
			t.Fatal(err)
		}

		slices.Sort(took)
		t.Logf("%s: %.0f commands a second; a command and its read take %v, 99 %% within %v",
			what, float64(len(took))/time.Since(began).Seconds(),
			took[len(took)/2].Round(time.Millisecond), took[len(took)*99/100].Round(time.Millisecond))
	}
	line := func(sku string) string {
		return fmt.Sprintf(
			`{"sku": %q, "name": %[1]q, "quantity": 1, "price": {"amount": "1.00", "currency": "USD"}}`, sku)
	}
	changes := slices.Repeat([]string{"add-line " + line("more"), `remove-line {"sku": "more"}`}, seconds/2)
	load("placing", `place {"customer": "c#", "lines": [`+line("first")+`]}`)
	s.Do(t, http.MethodPost, "/v1/orders/o-0/annotate", `{"text": "ready"}`, "Cqrs-Wait-For: history, search",
		"Prefer: wait=60")
	if full {
		load("warming up", changes...)
		load("without live queries", changes...)
	}

	ctx, cancel := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	var messages, complete atomic.Int64
	for n := range queries {
		// Searches find nothing before the last change, and only once the index shows it.
		path := fmt.Sprintf([]string{
			"/o-%d", "/o-%d", "/o-%d", "/o-%d/state", "?customer=c%d",
			"?customer=c%d&customer=nobody", "?customer=c%d&status=placed&status=paid&facets=status",
			"?customer=c%d&sort=-total", "/o-%d", "?customer=c%d&q=final",
		}[n%10], n/10)
		stream, err := livetest.Dial(ctx, "http://"+door+"/v1/orders"+path, "Authorization: Bearer "+harness.Token)
		if err != nil || stream.StatusCode != http.StatusOK {
			t.Fatalf("%s: got %+v, %v; want status 200", path, stream, err)
		}

		readers.Go(func() {
			for done := false; ; {
				text, err := stream.Next()
				if ctx.Err() != nil {
					return
				} else if err != nil || strings.HasPrefix(text, "problem") {
					t.Errorf("%s has ended: %s %v", path, text, err)
					return
				}

				messages.Add(1)
				if !done && strings.Contains(text, `"final"`) {
					done = true
					complete.Add(1)
				}
			}
		})
	}

	livetest.Open(t, http.StatusTooManyRequests, "http://"+door+"/v1/orders", "Authorization: Bearer "+harness.Token)

	heap := func(r *harness.Role) float64 {
		// if this fails, so does the next
		_, _ = harness.Request(ctx, http.MethodGet, r.Ops+"/debug/pprof/heap?gc=1", "")
		return metric(t, r, "go_memstats_heap_alloc_bytes") / (1 << 20)
	}
	load("first half", changes...)
	before := [...]float64{heap(api), heap(gateway)}
	load("second half", changes...)
	load("the last change", "add-line "+line("final"))
	began := time.Now()
	poll.Eventually(t, 25*time.Second, "the last change arrives, and not only with the refresh after 30 s",
		func() error {
			if n := complete.Load(); n < int64(queries) {
				return fmt.Errorf("at %d", n)
			}

			return nil
		})
	t.Logf("%d messages; all had the last change after %v", messages.Load(),
		time.Since(began).Round(10*time.Millisecond))
	for i, r := range []*harness.Role{api, gateway} {
		now := heap(r)
		t.Logf("%s: a heap of %.0f MiB after the first half, %.0f at the end; %.0f MiB resident",
			r.Name, before[i], now, metric(t, r, "process_resident_memory_bytes")/(1<<20))
		if open := metric(t, r, "cqrsflow_live_queries"); now > 1.2*before[i]+10 || open != float64(queries) {
			t.Errorf("%s: its memory grows, or it counts %v live queries", r.Name, open)
		}
	}

	cancel()
	poll.Eventually(t, harness.Timeout, "the API notices that the clients have gone", func() error {
		if open := metric(t, api, "cqrsflow_live_queries"); open > 0 {
			return fmt.Errorf("%v are open", open)
		}

		return nil
	})
	for _, r := range []*harness.Role{gateway, api} {
		open := livetest.Open(t, http.StatusOK, map[*harness.Role]string{
			api:     s.API,
			gateway: "http://" + door,
		}[r]+"/v1/orders/o-0", "Authorization: Bearer "+harness.Token)
		open.Until(t, "final")
		r.Terminate(t) // which fails if it has to wait
		open.Ends(t, "")
	}
}

// metric returns the value of a metric without labels.
func metric(t *testing.T, r *harness.Role, name string) float64 {
	t.Helper()
	a, err := harness.Request(t.Context(), http.MethodGet, r.Ops+"/metrics", "")
	found := regexp.MustCompile(`(?m)^` + name + ` (\S+)$`).FindSubmatch(a.Body)
	if found == nil {
		t.Fatalf("%s has no %s: %v", r.Name, name, err)
	}

	value, _ := strconv.ParseFloat(string(found[1]), 64) // it is a number
	return value
}
