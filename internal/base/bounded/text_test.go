package bounded

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestClip(t *testing.T) {
	longest := strings.Repeat("a", 64)
	assert.Equal(t, longest, Clip(longest))
	assert.Equal(t, longest+"…", Clip([]byte(longest+"b")))
}

func TestCutsLeaveNoHalfCharacter(t *testing.T) {
	assert.Equal(t, "aä", Abbreviate("aä", 3))
	assert.Equal(t, "ä", Bytes("äö", 3))
	assert.Equal(t, "ä…", Abbreviate("äö", 3))
}

func TestRunes(t *testing.T) {
	for text, want := range map[string]string{"": "", "abc": "abc", "abcd": "abc", "äöü": "äöü", "äöüß": "äöü"} {
		assert.Equal(t, want, Runes(text, 3))
	}
}
