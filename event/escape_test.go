package event_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/event"
)

// Stored streams have these IDs, so the spelling must never change.
func TestStreamIDOf(t *testing.T) {
	for key, want := range map[string]event.StreamID{
		"BANK CHARGES": "BANK_x20_CHARGES",
		"BANK_CHARGES": "BANK_CHARGES",
		"c17:order-9":  "c17:order-9",
		"img_x200.png": "img_x200.png",
		"Müller/2":     "M_xFC_ller_x2F_2",
		"東\t":          "_x6771__x09_",
		"..":           "_x2E__x2E_",
		"A_x20_B":      "A_x5F_x20_B",
		"A_x20 B":      "A_x5F_x20_x20_B",
	} {
		assert.Equal(t, want, event.StreamIDOf(key))
	}
}

func TestStreamIDOfIsValidAndReversible(t *testing.T) {
	piece := rapid.OneOf(rapid.SampledFrom([]string{"_", "_x", "20", "5F", " ", ".", "x"}), rapid.StringN(1, 1, -1))
	rapid.Check(t, func(t *rapid.T) {
		key := strings.Join(rapid.SliceOfN(piece, 1, 10).Draw(t, "key"), "")
		id := event.StreamIDOf(key)
		require.NoError(t, event.CheckStreamID(id))
		require.Equal(t, key, id.Unescape())
	})
}
