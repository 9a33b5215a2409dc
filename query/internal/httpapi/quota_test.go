package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestSharesOfTheConnections(t *testing.T) {
	user := func(ctx context.Context, n int, tenant string) context.Context {
		return principal.NewContext(ctx, principal.Principal{Kind: principal.User, ID: fmt.Sprint(n), Tenant: tenant})
	}
	for name, tc := range map[string]struct {
		caller  func(ctx context.Context, n int) context.Context
		noLogin bool
		want    int
	}{
		"one tenant": {want: 8, caller: func(ctx context.Context, n int) context.Context {
			return user(ctx, n, "acme")
		}},
		"no tenants": {want: 20, caller: func(ctx context.Context, n int) context.Context {
			return user(ctx, n, "")
		}},
		"the program itself": {want: 20, caller: func(ctx context.Context, _ int) context.Context {
			return reads.WithoutQuota(user(ctx, 0, ""))
		}},
		"anonymous": {want: 4, caller: func(ctx context.Context, _ int) context.Context { return ctx }},
		"no login":  {want: 20, noLogin: true, caller: func(ctx context.Context, _ int) context.Context { return ctx }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newCounter(t, time.Second, withSixteenConnections, func(c *apitest.Setup) {
					if tc.noLogin {
						c.Authenticate = nil
					}
				})

				errs := make(chan error)
				for n := range 20 {
					go func() {
						errs <- m.query(tc.caller(t.Context(), n))
					}()
				}

				for range 20 {
					if err := <-errs; err != nil {
						t.Error(err)
					}
				}

				if m.busiest != tc.want {
					t.Errorf("%d queries read at once, want %d", m.busiest, tc.want)
				}
			})
		})
	}
}

func userOf(ctx context.Context, tenant, id string) context.Context {
	return principal.NewContext(ctx, principal.Principal{Kind: principal.User, ID: id, Tenant: tenant})
}

func TestBusyTenantsLeaveConnectionsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCounter(t, time.Second, withSixteenConnections)

		for i, want := range []int{8, 12, 14, 15} {
			for n := range 16 {
				ctx := userOf(t.Context(), fmt.Sprint("tenant-", i), fmt.Sprint(n))
				go func() { _ = m.query(ctx) }()
			}

			synctest.Wait()
			m.change(func() {
				if m.reading != want {
					t.Errorf("%d tenants use %d connections, want %d", i+1, m.reading, want)
				}
			})
		}

		<-time.After(reads.ReadTimeout - time.Second)
		m.change(func() {
			if m.runs != 64 {
				t.Errorf("%d queries have run, want all 64", m.runs)
			}
		})
	})
}

func TestSlowLiveQueriesDoNotDelayOthers(t *testing.T) {
	for name, tc := range map[string]struct {
		greedy func(n int) string
		other  string
	}{
		"another tenant": {other: "ada@acme", greedy: func(n int) string { return fmt.Sprintf("user-%d@greedy", n) }},
		"a colleague":    {other: "ada@acme", greedy: func(int) string { return "greedy@acme" }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newCounter(t, 10*time.Second, func(c *apitest.Setup) {
					c.LiveRuns = 4
					c.CustomQueries[0].Reads.Tenanted = true
					c.Authenticate = func(r *http.Request) (context.Context, error) {
						id, tenant, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), "@")
						return userOf(r.Context(), tenant, id), nil
					}
				})
				for n := range 32 {
					m.open(t, tc.greedy(n))
				}

				w := m.open(t, tc.other)

				m.set(0, 30*time.Second)
				m.set(1, 25*time.Second)
				if got := messages(w); got != "0;1;" {
					t.Errorf("the other caller has received %q, want %q", got, "0;1;")
				}
			})
		})
	}
}

func TestWaitsOfATenantAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCounter(t, 0)
		m.fixture.Config.Reads.Progress()["counter"] = apitest.Stalled{}
		wait := func(tenant string) time.Duration {
			began := time.Now()
			after := []event.Position{{Aggregate: "order", Offset: 99}}
			err := m.query(userOf(t.Context(), tenant, "ada"), after...)
			if !errors.Is(err, query.ErrBehind) {
				t.Errorf("the error is %v, want ErrBehind", err)
			}

			return time.Since(began)
		}
		for range 1000 {
			go wait("greedy")
		}

		synctest.Wait()

		if got := wait("greedy"); got != reads.MinWait {
			t.Errorf("above its limit, the tenant waits for %v, want %v", got, reads.MinWait)
		}

		if got := wait("acme"); got != reads.DefaultWait {
			t.Errorf("another tenant waits for %v, want %v", got, reads.DefaultWait)
		}

		if got := wait("greedy"); got != reads.DefaultWait {
			t.Errorf("after its waits have ended, the tenant waits for %v, want %v", got, reads.DefaultWait)
		}
	})
}
