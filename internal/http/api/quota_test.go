package api

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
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
		"two tenants": {want: 16, caller: func(ctx context.Context, n int) context.Context {
			return user(ctx, n, fmt.Sprint("tenant-", n%2))
		}},
		"no tenants": {want: 20, caller: func(ctx context.Context, n int) context.Context {
			return user(ctx, n, "")
		}},
		"the program itself": {want: 20, caller: func(ctx context.Context, _ int) context.Context {
			return WithoutQuota(user(ctx, 0, ""))
		}},
		"anonymous": {want: 4, caller: func(ctx context.Context, _ int) context.Context { return ctx }},
		"no login":  {want: 20, noLogin: true, caller: func(ctx context.Context, _ int) context.Context { return ctx }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newCounter(t, time.Second)
				m.api.cfg.Connections = 16
				m.api.limitReads()
				if tc.noLogin {
					m.api.cfg.Authenticate = nil
				}
				errs := make(chan error)
				for n := range 20 {
					go func() {
						_, err := m.api.Ask(tc.caller(t.Context(), n), "/v1/counter", Direct{})
						errs <- err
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
