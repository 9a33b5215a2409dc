package secret

import (
	"strings"
	"testing"
)

// Sealed text opens with any of the keys, but not after it has been changed or its key removed.
func TestSeal(t *testing.T) {
	old, now := Generate("old"), Generate("new")
	both := Keys{ids: []string{"new", "old"}, keys: map[string]Bytes{"new": now.keys["new"], "old": old.keys["old"]}}
	sealed := old.Seal([]byte(plaintext))
	if strings.Contains(sealed, plaintext) || sealed == old.Seal([]byte(plaintext)) {
		t.Errorf("sealed is %s", sealed)
	}

	if plain, ok := both.Open(sealed); !ok || string(plain) != plaintext {
		t.Errorf("after a change of keys: %q, %v", plain, ok)
	}

	if s := both.Seal(nil); !strings.HasPrefix(s, "new.") {
		t.Errorf("the first key does not seal: %s", s)
	}

	for _, wrong := range []string{
		"", "old", "old.", "new" + sealed[3:], sealed + "A",
		strings.Replace(sealed, "old.", "old.A", 1), "none" + sealed[3:], sealed[:8],
	} {
		if plain, ok := both.Open(wrong); ok {
			t.Errorf("%s opens as %q", wrong, plain)
		}
	}

	if _, ok := now.Open(sealed); ok {
		t.Error("it opens without its key")
	}
}
