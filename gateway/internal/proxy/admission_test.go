package proxy_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// Ten accounts whose requests never end do not lock out other users, whether these share their network or not. This
// holds for queries that wait for an unreachable position, which have separate slots, and for queries that hang.
func TestTenAccountsLockNobodyOut(t *testing.T) {
	waits := http.Header{"Cqrs-After": {"", "order/0@999999999"}, "Prefer": {"wait=25"}}
	for name, polls := range map[string]http.Header{"waiting": waits, "hanging": {}} {
		t.Run(name, func(t *testing.T) {
			f, entered := newCrowd(t)
			ctx, cancel := withCancel(t)
			var polling sync.WaitGroup
			defer polling.Wait()
			defer cancel()
			for i := range 10 {
				for more := true; more; { // until there is no place for this account
					rejected := make(chan int, 1)
					polling.Go(func() {
						r, _ := http.NewRequestWithContext(ctx, "GET", f.url+"/v1/orders", nil)
						r.Header = polls.Clone()
						r.Header.Set("Authorization", fmt.Sprint("Bearer eve", i))
						r.Header.Set("X-Forwarded-For", "203.0.113.7")
						r.Header.Set("X-Test", "hang")
						if resp, err := f.client.Do(r); err == nil {
							rejected <- resp.StatusCode
							_ = resp.Body.Close()
						}
					})
					select {
					case <-entered:
					case status := <-rejected:
						more = false
						if status != 429 {
							t.Errorf("a request too many: %d", status)
						}
					}
				}
			}

			for who, from := range map[string]string{"ada": "203.0.113.7", "bob": "198.51.100.1"} {
				as := []string{"Authorization", "Bearer " + who, "X-Forwarded-For", from}
				after := append(slices.Clone(as), "Cqrs-After", "order/0@1")
				for _, g := range []response{
					f.send("GET", "/v1/orders", "", as...),
					f.send("GET", "/v1/orders", "", after...),
					f.send("POST", "/v1/orders", "{}", as...),
				} {
					if g.status != 200 {
						t.Errorf("%s from %s: %s", who, from, g)
					}
				}
			}
		})
	}
}

// Waiting requests do not take the slots of other requests, even if each comes from a different user. When the slots
// for waiting are full, a further waiting request is rejected immediately.
func TestWaitingRequestsHaveSeparateSlots(t *testing.T) {
	f, entered := newCrowd(t)
	ctx, cancel := withCancel(t)
	var polling sync.WaitGroup
	defer polling.Wait()
	defer cancel()
	for i := range crowd {
		polling.Go(func() {
			r, _ := http.NewRequestWithContext(ctx, "GET", f.url+"/v1/orders", nil)
			r.Header = http.Header{
				"Authorization":   {fmt.Sprint("Bearer eve", i)},
				"X-Forwarded-For": {fmt.Sprint("203.0.113.", i)},
				"Prefer":          {"wait=25"},
				"X-Test":          {"hang"},
			}
			if resp, err := f.client.Do(r); err == nil {
				t.Errorf("eve%d does not wait: %d", i, resp.StatusCode)
				_ = resp.Body.Close()
			}
		})
	}

	for range crowd {
		<-entered
	}

	if got := f.send("GET", "/v1/orders", "", "Authorization", "Bearer ada"); got.status != 200 {
		t.Errorf("a query that does not wait: %s", got)
	}

	got := f.send("GET", "/v1/orders", "", "Authorization", "Bearer ada", "Cqrs-After", "order/0@1")
	got.expectProblem(t, 503, "unavailable")
	if got.header.Get("Retry-After") != "1" {
		t.Errorf("one more that waits: %s", got)
	}
	if !strings.Contains(got.String(), "Too many requests are in progress") {
		t.Errorf("the response is %s, want the limit as its cause", got)
	}
}

// crowd is the number of slots of newCrowd's backend, and the number of its accounts eve0, eve1 and so on.
const crowd = 64

// newCrowd returns a gateway for ada, bob and the crowd. Requests with X-Test: hang are reported when they reach the
// backend, and then hang.
func newCrowd(t *testing.T) (*fixture, <-chan struct{}) {
	people := byToken{"ada": user("ada"), "bob": user("bob")}
	for i := range crowd {
		people[fmt.Sprint("eve", i)] = user(fmt.Sprint("eve", i))
	}

	entered := make(chan struct{})
	return newFixture(t, func(c *proxy.Config) {
		c.Authenticator = people
		c.Proxies = api.Proxies{netip.MustParsePrefix("127.0.0.0/8")}
		c.Backends = []proxy.Backend{
			{Name: "api", MaxInFlight: crowd, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("X-Test") == "hang" {
					entered <- struct{}{}
					<-r.Context().Done()
				}
			})},
		}
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET", "POST"}, Path: "/v1/orders", Backend: "api", Waits: true, Timeout: testTimeout},
		}
	}), entered
}

// An in-process handler that ignores its context keeps its slot until it returns, because it is still working. Routes
// to other backends are not affected, and the slot is free again afterwards.
func TestHandlerThatIgnoresItsContext(t *testing.T) {
	end := make(chan struct{})
	entered := make(chan struct{}, 2)
	f := newFixture(t, func(c *proxy.Config) {
		c.Backends = []proxy.Backend{
			{Name: "deaf", MaxInFlight: 2, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				entered <- struct{}{}
				<-end
			})},
			{Name: "other", MaxInFlight: 2, Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})},
		}
		c.Table.Routes = []proxy.Route{
			{Methods: []string{"GET"}, Path: "/deaf", Backend: "deaf", Timeout: 10 * time.Millisecond},
			{Methods: []string{"GET"}, Path: "/other", Backend: "other"},
		}
	})
	var waiting sync.WaitGroup
	waiting.Go(func() { f.send("GET", "/deaf", "") })
	<-entered
	waiting.Go(func() { f.send("GET", "/deaf", "") })
	<-entered
	for range 5 {
		f.send("GET", "/deaf", "").expectProblem(t, 503, "unavailable")
		if got := f.send("GET", "/other", ""); got.status != 200 {
			t.Errorf("a route to another backend: %s", got)
		}
	}

	close(end)
	waiting.Wait()
	poll.Eventually(f.t, testTimeout, "its places are free", func() error {
		if got := f.send("GET", "/deaf", ""); got.status != 200 {
			return errStatus(got.status)
		}

		<-entered
		return nil
	})
}

type errStatus int

func (e errStatus) Error() string { return "the status is " + strconv.Itoa(int(e)) }
