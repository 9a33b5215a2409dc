package jobs

import (
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

// A cursor is refused as invalid, or it names a position that PostgreSQL can compare.
func FuzzCursors(f *testing.F) {
	f.Add(Finished{Time: time.Unix(1e9, 1).UTC(), ID: "payouts:k3j5w2qhx7m4a6bd"}.Cursor())
	f.Add("YQBiADEAYw")
	f.Fuzz(func(t *testing.T, cursor string) {
		if _, err := NewPager(ListRequest{Cursor: cursor}); err != nil {
			require.ErrorIs(t, err, event.ErrInvalid)
		}

		at, id, err := ParseFinishedCursor(cursor)
		if err != nil {
			require.ErrorIs(t, err, event.ErrInvalid)
			return
		}

		require.True(t, utf8.ValidString(string(id)))
		require.NotContains(t, id, "\x00")
		sameAt, sameID, err := ParseFinishedCursor(Finished{Time: at, ID: id}.Cursor())
		require.NoError(t, err)
		require.True(t, at.Equal(sameAt) && id == sameID, "the cursor has changed")
	})
}
