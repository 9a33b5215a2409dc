package backoff

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		calls := 0
		require.NoError(t, Poll(t.Context(), time.Second, func() (bool, error) {
			calls++
			return calls == 3, nil
		}))
		assert.Equal(t, 2*time.Second, time.Since(began))

		failure := errors.New("the check has failed")
		require.ErrorIs(t, Poll(t.Context(), time.Second, func() (bool, error) { return false, failure }), failure)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, Poll(ctx, time.Second, func() (bool, error) { return false, nil }), context.DeadlineExceeded)
	})
}
