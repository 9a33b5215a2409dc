//go:build integration || full

package subscribers

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
)

func TestDifferentKeysAreStoredDifferently(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("k", maxKeyBytes)
	keys := map[string]string{
		"short":               "ada",
		"at the limit":        long,
		"long":                long + "a",
		"long with other end": long + "b",
		"very long":           strings.Repeat(long, 100),
		"split character":     long[1:] + "ä",
		"other character":     long[1:] + "ö",
		"invalid UTF-8":       "ada\xff",
		"other invalid UTF-8": "ada\xfe",
		"NUL":                 "ada\x00",
		"imitation":           storedKey("ada\x00"),
	}

	namesByStored := map[string]string{}
	for name, key := range keys {
		stored := storedKey(key)
		assert.Empty(t, namesByStored[stored], "another key is stored like %q", name)
		namesByStored[stored] = name

		assert.True(t, utf8.ValidString(stored), "%s: PostgreSQL needs valid UTF-8", name)
		assert.NotContains(t, stored, "\x00", name)
		assert.Less(t, len(stored), 2*maxKeyBytes, name)
	}

	assert.Equal(t, "ada", storedKey("ada"), "operators see an ordinary key as it is")
}
