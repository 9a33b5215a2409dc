package plan

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOtherSpellingsHaveTheLengthsThatWereSeen(t *testing.T) {
	t.Parallel()
	var digits Digits
	for _, key := range []string{"2026-03-01/2.05/A-10", "2026-12-24/2.5/A-11"} {
		digits.Add(key)
	}

	assert.False(t, digits.IsAmbiguous())
	assert.Empty(t, digits.OtherSpellings("2026-03-01/2.05/A-10"))

	digits.Add("2026-3-01/2.5/A-0010")
	assert.True(t, digits.IsAmbiguous())
	assert.ElementsMatch(t, []string{"2026-03-01/2.05/A-0010", "2026-3-01/2.05/A-10", "2026-3-01/2.05/A-0010"},
		digits.OtherSpellings("2026-03-01/2.05/A-10"))

	zero := Digits{{Padded: []int{3}, Plain: []int{1}}}
	assert.Equal(t, []string{"0"}, zero.OtherSpellings("000"))
	assert.Equal(t, []string{"000"}, zero.OtherSpellings("0"))
}
