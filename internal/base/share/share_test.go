package share

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// takeAll takes single units until the pool refuses, and returns their number.
func takeAll(p *Pool, holder Holder) (taken int) {
	for {
		if _, err := p.TryAcquire(holder, 1); err != nil {
			return taken
		}

		taken++
	}
}

func TestShares(t *testing.T) {
	t.Run("a caller gets half of what the others leave", func(t *testing.T) {
		p := NewPool(256)
		require.Equal(t, 128, takeAll(p, Holder{Caller: "ada"}))
		require.Equal(t, 64, takeAll(p, Holder{Caller: "bob"}))
	})
	t.Run("a caller in a tenant gets a quarter", func(t *testing.T) {
		require.Equal(t, 64, takeAll(NewPool(256), Holder{Caller: "ada", Tenant: "acme"}))
	})
	t.Run("the callers of a tenant get half together", func(t *testing.T) {
		p := NewPool(256)
		taken := 0
		for i := range 300 {
			taken += takeAll(p, Holder{Caller: fmt.Sprint(i), Tenant: "acme"})
		}

		require.Equal(t, 128, taken)
		require.Equal(t, 32, takeAll(p, Holder{Caller: "0", Tenant: "globex"}), "the same ID in another tenant")
	})
}

func TestWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(4)
		ada := Holder{Caller: "ada"}
		release, err := p.Acquire(t.Context(), ada, 2)
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(t.Context())
		results := make(chan error, 2)
		for _, ctx := range []context.Context{ctx, t.Context()} {
			go func() {
				_, err := p.Acquire(ctx, ada, 2)
				results <- err
			}()
		}

		synctest.Wait()
		require.Empty(t, results, "requests beyond the share must wait")
		_, err = p.TryAcquire(Holder{Caller: "bob"}, 1)
		require.NoError(t, err, "another caller must not wait behind them")

		cancel()
		require.ErrorIs(t, <-results, context.Canceled)
		release()
		require.NoError(t, <-results)
	})
}
