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

func TestHeadEncoding(t *testing.T) {
	t.Parallel()
	for _, inline := range [][]byte{nil, {}, []byte("state")} {
		for _, assignment := range []string{"", "shipping=v2@ada"} {
			want := Head{Version: 3, Snapshot: 2, Offset: 7, Assignment: assignment, Inline: inline}
			got, err := parseHead(want.append(nil))
			require.NoError(t, err)
			require.Equal(t, want, got)
		}
	}

	const numbers = "\x00\x00\x00\x00\x00"
	require.Equal(t, numbers+"\x00", string(new(Head).append(nil)), "a missing assignment takes no space")
	for name, rest := range map[string]string{
		"no flags":             "",
		"an unknown flag":      "\x04",
		"a partial assignment": "\x02\x05abc",
		"trailing bytes":       "\x02\x01ab",
	} {
		_, err := parseHead([]byte(numbers + rest))
		require.ErrorIs(t, err, event.ErrUndecodable, name)
	}
}
