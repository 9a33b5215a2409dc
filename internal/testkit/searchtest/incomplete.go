package searchtest

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// reportMissedMatches verifies that a search either finds a match, or says that it is incomplete.
func reportMissedMatches(t *testing.T, side *Side) {
	side.Put("long", Sale("ada", "1.00", "USD", strings.Repeat("hay ", 20_000)+"sharp needle", ""))
	side.Put("short", Sale("ada", "1.00", "USD", "needle sharp pin", ""))
	page, ids := side.find(readstore.StateFilter{Sort: "id"}, `"sharp needle"`)
	assert.NotEqual(t, ids == "long", page.Incomplete, "found %q", ids)
	page, _ = side.find(readstore.StateFilter{Sort: "id"}, `"pin sharp"`)
	assert.False(t, page.Incomplete, "no long row has these words")

	inName, inNote := Sale("ada", "1.00", "USD", "jazz", "disc"), Sale("ada", "1.00", "USD", "disc", "jazz")
	side.Put("p", inName)
	side.Put("q", inName)
	side.Put("r", inNote)
	side.Put("s", inNote)
	first, ids := side.find(readstore.StateFilter{Limit: 2}, "jazz")
	require.Equal(t, "q p", ids)
	second, ids := side.find(readstore.StateFilter{Limit: 2, Cursor: first.Cursor}, "jazz")
	assert.Equal(t, "s r", ids)
	assert.False(t, first.Incomplete || second.Incomplete)

	side.Apply(side.Event("s", 2, inName))
	second, ids = side.find(readstore.StateFilter{Limit: 2, Cursor: first.Cursor}, "jazz")
	assert.True(t, second.Incomplete, "s has moved to the first page, and the second has %q", ids)
}
