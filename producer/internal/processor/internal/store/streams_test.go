package store

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestAStoredEventKeepsAnyEffectiveTime(t *testing.T) {
	t.Parallel()
	for _, year := range []int{1, 1500, 2026, 9999} {
		want := time.Date(year, 12, 31, 23, 59, 59, 999_999_000, time.UTC)
		var got event.Envelope
		require.NoError(t, parseStored(appendStored(nil, &event.Envelope{Time: want}), &got))
		require.Equal(t, want, got.Time)
	}
}

func TestEffectiveMaxDoesNotOverflow(t *testing.T) {
	t.Parallel()
	var head Head
	head.RaiseEffectiveMax(time.Date(1500, 1, 1, 0, 0, 0, 0, time.UTC))
	require.Zero(t, head.EffectiveMax)

	head.RaiseEffectiveMax(time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC))
	require.EqualValues(t, int64(math.MaxInt64), head.EffectiveMax)
}
