package lifecycle

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

var errOutage = errors.New("outage")

func TestWorkStopsAndStartsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Switch
		var started, running atomic.Int64
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() {
			result <- s.Run(ctx, func(ctx context.Context) error {
				started.Add(1)
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		synctest.Wait()

		require.True(t, s.Set(errOutage))
		require.False(t, s.Set(errOutage), "work was suspended already")
		synctest.Wait()
		require.Zero(t, running.Load())

		s.Set(nil)
		synctest.Wait()
		require.EqualValues(t, 2, started.Load())

		s.Set(errOutage)
		s.Set(nil)
		synctest.Wait()
		require.EqualValues(t, 3, started.Load(), "even a short suspension must end the work")

		s.Restart()
		synctest.Wait()
		require.EqualValues(t, 4, started.Load())

		s.Set(errOutage)
		s.Restart()
		synctest.Wait()
		require.Zero(t, running.Load(), "a restart must not resume suspended work")
		cancel()
		require.NoError(t, <-result)
	})
}

func TestErrorOfTheWorkIsReturned(t *testing.T) {
	var s Switch
	require.ErrorIs(t, s.Run(t.Context(), func(context.Context) error { return errOutage }), errOutage)
}
